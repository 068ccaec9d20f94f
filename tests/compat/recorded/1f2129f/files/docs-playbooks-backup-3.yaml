apiVersion: replicante.io/v1
kind: Freeze
metadata: {name: end-of-year}
spec:
  clusters: ["orders*"]
  from: 2030-12-30T00:00:00+01:00
  to: 2031-01-02T00:00:00+01:00
  reason: closing of the books
