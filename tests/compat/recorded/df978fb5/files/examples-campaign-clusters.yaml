# Ten clusters. The campaign selects and orders them by their labels; tier 1 matters most.
apiVersion: replicante.io/v1
kind: Cluster
metadata: {name: carts-staging, labels: {engine: redis, env: staging, tier: "3"}}
spec: {max_unavailable: 1}
---
apiVersion: replicante.io/v1
kind: Cluster
metadata: {name: orders-staging, labels: {engine: redis, env: staging, tier: "3"}}
spec: {max_unavailable: 1}
---
apiVersion: replicante.io/v1
kind: Cluster
metadata: {name: search-staging, labels: {engine: redis, env: staging, tier: "3"}}
spec: {max_unavailable: 1}
---
apiVersion: replicante.io/v1
kind: Cluster
metadata: {name: reports, labels: {engine: redis, env: production, tier: "3"}}
spec: {max_unavailable: 1}
---
apiVersion: replicante.io/v1
kind: Cluster
metadata: {name: feeds, labels: {engine: redis, env: production, tier: "3"}}
spec: {max_unavailable: 1}
---
apiVersion: replicante.io/v1
kind: Cluster
metadata: {name: search, labels: {engine: redis, env: production, tier: "2"}}
spec: {max_unavailable: 1}
---
apiVersion: replicante.io/v1
kind: Cluster
metadata: {name: prices, labels: {engine: redis, env: production, tier: "2"}}
spec: {max_unavailable: 1}
---
apiVersion: replicante.io/v1
kind: Cluster
metadata: {name: sessions, labels: {engine: redis, env: production, tier: "2"}}
spec: {max_unavailable: 1}
---
apiVersion: replicante.io/v1
kind: Cluster
metadata: {name: carts, labels: {engine: redis, env: production, tier: "1"}}
spec: {max_unavailable: 1}
---
apiVersion: replicante.io/v1
kind: Cluster
metadata: {name: orders, labels: {engine: redis, env: production, tier: "1"}}
spec: {max_unavailable: 1}
