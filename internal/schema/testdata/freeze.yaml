apiVersion: replicante.io/v1
kind: Freeze
metadata: {name: black-friday, labels: {team: data}}
spec: {clusters: ["orders*", stock], from: "2026-11-27T00:00:00Z", to: "2026-11-30T00:00:00Z", reason: peak sales}
---
apiVersion: replicante.io/v1
kind: Freeze
metadata: {name: mornings}
spec: {clusters: ["*"], windows: [{cron: "0 6 * * *", for: 4h, time_zone: Europe/Rome}]}
---
apiVersion: replicante.io/v1
kind: Freeze
metadata: {name: production}
spec: {selector: {env: production}}
