apiVersion: replicante.io/v1
kind: Cluster
metadata: {name: Orders_1.eu, labels: {engine: redis}}
spec:
  description: orders of the web shop
  windows: [{cron: "0 22 * * 1-5", for: 6h, time_zone: Europe/Rome}]
  max_unavailable: 1
  nodes_may_hold: true
  guard: {check: 'nodes.size() > 2', timeout: 1h, on_timeout: pause}
