apiVersion: replicante.io/v1
kind: Schedule
metadata: {name: nightly-backup, labels: {team: data}}
spec:
  playbook: backup
  revision: 3
  cluster: orders
  params: {keep: 7, tags: [a, b]}
  where: 'node.attributes.zone == "a"'
  reason: every night
  cron: "0 2 * * *"
  time_zone: Europe/Rome
  start_within: 1h
  if_running: skip
  suspended: false
---
apiVersion: replicante.io/v1
kind: Schedule
metadata: {name: once}
spec: {playbook: backup, cluster: orders, at: "2026-12-29 03:00", time_zone: Europe/Rome}
---
apiVersion: replicante.io/v1
kind: Schedule
metadata: {name: everywhere}
spec: {playbook: backup, selector: {engine: redis}, cron: "0 2 * * *"}
