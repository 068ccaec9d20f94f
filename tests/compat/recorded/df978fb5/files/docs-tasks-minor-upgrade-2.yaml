apiVersion: replicante.io/v1
kind: Cluster
metadata: {name: orders-test, labels: {engine: redis, env: staging}}
---
apiVersion: replicante.io/v1
kind: Cluster
metadata: {name: orders, labels: {engine: redis, env: production, tier: "1"}}
