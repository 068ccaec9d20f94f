apiVersion: replicante.io/v1
kind: Cluster
metadata: {name: orders, labels: {engine: redis, env: production, tier: "1"}}
spec:
  description: orders of the web shop
  windows: [{cron: "0 22 * * 1-5", for: 6h, time_zone: Europe/Rome}]
  max_unavailable: 1
  guard: 'nodes.exists_one(n, n.role == "PRIMARY")'
