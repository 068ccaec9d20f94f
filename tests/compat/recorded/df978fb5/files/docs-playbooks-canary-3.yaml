apiVersion: replicante.io/v1
kind: Playbook
metadata: {name: upgrade-racks}
spec:
  params:
    - {name: version, type: string, required: true}
  windows: [{cron: "0 22 * * 1-5", for: 6h, time_zone: Europe/Rome}]
  timeout: 12h
  stages:
    - name: canary
      targets: 'node.attributes.canary'
      steps: &upgrade
        - {name: install, action: install-version, args: {version: "${params.version}"}}
        - {name: restart, action: agent.replicante.io/restart}
    - name: others
      targets: '!node.attributes.canary'
      groups: {by: node.attributes.rack}
      batch: [1, "10%", "25%"]
      batch_pause: 1m
      max_unavailable: "25%"
      max_failures: 2
      on_failure: pause
      steps: *upgrade
