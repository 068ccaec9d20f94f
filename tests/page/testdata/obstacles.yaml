# A campaign that meets each kind of obstacle. It takes one cluster at a time, by name.
apiVersion: replicante.io/v1
kind: Playbook
metadata: {name: patch}
spec:
  params:
    - {name: version, type: string, default: "7.4.1"}
  stages:
    - name: patch
      health: {settle: 0s}
      steps:
        - {name: install, action: agent.replicante.io/test.loop, args: {count: 2, delay: 100ms}}
        - {name: migrate, action: agent.replicante.io/test.loop, args: {count: 600, delay: 1s}, when: 'cluster.id == "search"'}
        - {name: check, action: agent.replicante.io/test.fail, when: 'cluster.id == "cache" && node.id == "db-2"', retry: {attempts: 2, backoff: 300ms}}
---
apiVersion: replicante.io/v1
kind: Playbook
metadata: {name: repair}
spec:
  stages:
    - name: repair
      health: none
      on_failure: pause
      steps: [{name: repair, action: agent.replicante.io/test.fail}]
---
apiVersion: replicante.io/v1
kind: Campaign
metadata: {name: patch-all}
spec:
  stages:
    - name: all
      targets: 'cluster.id != "demo"'
      at_once: 1
      on_failure: continue
      run: {playbook: patch}
---
apiVersion: replicante.io/v1
kind: Cluster
metadata: {name: mail}
spec:
  windows: [{cron: "0 3 29 2 *", for: 1m}]
