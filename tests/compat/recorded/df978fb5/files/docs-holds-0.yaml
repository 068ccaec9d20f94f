apiVersion: replicante.io/v1
kind: Cluster
metadata: {name: orders}
spec: {nodes_may_hold: true}
