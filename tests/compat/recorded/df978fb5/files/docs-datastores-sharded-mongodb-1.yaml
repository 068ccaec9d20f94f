apiVersion: replicante.io/v1
kind: Cluster
metadata: {name: orders-config, labels: {mongodb: orders, part: config}}
---
apiVersion: replicante.io/v1
kind: Cluster
metadata: {name: orders-a, labels: {mongodb: orders, part: shard}}
---
apiVersion: replicante.io/v1
kind: Cluster
metadata: {name: orders-b, labels: {mongodb: orders, part: shard}}
---
apiVersion: replicante.io/v1
kind: Cluster
metadata: {name: orders-routers, labels: {mongodb: orders, part: router}}
