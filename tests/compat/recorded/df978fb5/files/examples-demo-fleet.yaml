# make demo applies these documents to the simulated clusters of replicore dev --fleet. It also freezes billing for three days.
apiVersion: replicante.io/v1
kind: Cluster
metadata: {name: orders, labels: {engine: patroni, env: production}}
spec:
  description: Simulated by replicore dev
  windows: [{cron: "0 22 * * 1-5", for: 6h, time_zone: Europe/Rome}]
---
apiVersion: replicante.io/v1
kind: Campaign
metadata: {name: monthly-patches}
spec:
  description: Patch four clusters at once.
  stages:
    - name: patch
      targets: 'cluster.id in ["billing", "events", "orders", "sessions-staging"]'
      at_once: "100%"
      run: {playbook: builtin.patch}
---
# The next starts of this schedule fall within the freeze.
apiVersion: replicante.io/v1
kind: Schedule
metadata: {name: billing-nightly}
spec: {playbook: builtin.restart, cluster: billing, cron: "30 4 * * *", time_zone: UTC}
---
# This schedule is due outside its cluster's window.
apiVersion: replicante.io/v1
kind: Schedule
metadata: {name: orders-weekly}
spec: {playbook: builtin.reboot, cluster: orders, cron: "0 12 * * 6", time_zone: Europe/Rome}
---
apiVersion: replicante.io/v1
kind: Schedule
metadata: {name: staging-upgrade}
spec: {playbook: builtin.upgrade, cluster: sessions-staging, cron: "0 9 * * 2,4", time_zone: UTC}
