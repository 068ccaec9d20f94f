apiVersion: replicante.io/v1
kind: Freeze
metadata: {name: black-friday}
spec:
  clusters: ["orders*"]
  from: 2026-11-27T00:00:00Z
  to: 2026-11-30T00:00:00Z
  reason: peak sales
