apiVersion: replicante.io/v1
kind: Campaign
metadata: {name: upgrade-redis, version: "1", labels: {team: data}, source: {repository: "https://git.example/ops", commit: 4f2c9e1, path: a.yaml}}
spec:
  description: everywhere
  params: [{name: version, type: string, required: true, description: To install., choices: [old, new], pattern: '.*', min: 1, max: 9}, {name: drain, type: bool, default: true}]
  windows: [{cron: "0 9 * * 1-4", for: 6h, time_zone: Europe/Rome}]
  approval: {message: Go on, timeout: 1h, on_timeout: reject}
  stages:
    - name: production
      targets: 'cluster.labels.env == "production"'
      order_by: cluster.labels.tier
      allow_empty: true
      at_once: [1, 5, "10%"]
      max_failures: 3
      on_failure: pause
      approval: required
      run: {playbook: upgrade, params: {zone: "${cluster.labels.zone}"}}
      wait_after: 24h
---
apiVersion: replicante.io/v1
kind: Campaign
metadata: {name: confirmed}
spec:
  confirmation: required
  stages: [{name: all, confirmation: {timeout: 1h}, run: {playbook: upgrade}}]
