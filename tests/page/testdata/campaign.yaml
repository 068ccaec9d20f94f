apiVersion: replicante.io/v1
kind: Playbook
metadata: {name: patch}
spec:
  stages:
    - name: patch
      health: none
      steps:
        - {name: work, action: agent.replicante.io/test.success}
        - {name: break, action: agent.replicante.io/test.fail, when: 'cluster.labels.tier == "2"'}
---
apiVersion: replicante.io/v1
kind: Campaign
metadata: {name: patch-redis}
spec:
  stages:
    - name: redis
      targets: 'cluster.labels.engine == "redis"'
      at_once: 1
      on_failure: pause
      run: {playbook: patch}
---
apiVersion: replicante.io/v1
kind: Cluster
metadata: {name: shop-00001, labels: {engine: redis, tier: "1"}}
spec:
  description: orders of the web shop
  windows: [{cron: "* * * * *", for: 6h, time_zone: Europe/Rome}]
  max_unavailable: 1
  guard: 'nodes.size() >= 1'
---
apiVersion: replicante.io/v1
kind: Cluster
metadata: {name: shop-00002, labels: {engine: redis, tier: "2"}}
spec: {description: sessions}
---
apiVersion: replicante.io/v1
kind: Cluster
metadata: {name: shop-00003, labels: {engine: postgres}}
spec: {description: invoices}
---
apiVersion: replicante.io/v1
kind: Cluster
metadata: {name: spare, labels: {engine: redis}}
spec: {description: not built yet}
