apiVersion: replicante.io/v1
kind: Playbook
metadata:
  name: full
  version: 1.2.0
  source: {repository: "https://git.example/ops", commit: 4f2c9e1, path: playbooks/restart.yaml}
  labels: {team: data}
x-any: [1]
spec:
  description: Restart every node, the primary last.
  params:
    - {name: grace, type: duration, default: 30s}
    - {name: count, type: int, required: true, description: How often., min: 1, max: 9}
    - {name: rest, type: duration, default: 5s, min: 0s, max: 1m}
    - {name: tags, type: list}
    - {name: mode, type: string, choices: [fast, smart], pattern: '.*'}
  approval: {message: 'restart ${run.cluster}?', timeout: 1h, on_timeout: approve}
  timeout: 8h
  windows: [{cron: "0 22 * * *", for: 6h, time_zone: Europe/Rome}]
  together: [[restart, report]]
  concurrency: shared
  defaults: 2
  membership: {added: pause, removed: fail, grace: 45s}
  start_check: true
  final_check: 1m
  stages:
    - name: restart
      targets: 'node.attributes.zone != "x"'
      order_by: 'node.role == "PRIMARY"'
      pick: 3
      allow_empty: true
      batch: [1, "25%"]
      groups: {by: 'node.attributes.zone', at_once: "50%"}
      max_failures: "10%"
      max_unavailable: 1
      min_healthy_copies: 2
      spread: false
      guard: {check: 'nodes.filter(n, n.status == "HEALTHY").size() >= 2', timeout: 1h, on_timeout: pause}
      approval: required
      steps:
        - name: restart
          action: external.agent.replicante.io/restart-redis
          args: {grace: "${params.grace}", fixed: {list: [1, 2.5, null, true, "x"], empty: {}}}
          when: 'node.status == "HEALTHY"'
          expect: 'result.exit_code in [0, 3]'
          timeout: 5m
          retry: {attempts: 3, backoff: 1s, max_backoff: 10s}
          on_unknown: retry
          wait_for: restart
      health: {check: {up: 'node.status == "HEALTHY"', known: 'has(node.role)'}, timeout: 3m, interval: 1s, settle: 5s}
      batch_pause: 10s
      on_failure: rollback
      rollback:
        - {name: undo, action: external.agent.replicante.io/undo}
    - name: report
      batch: "100%"
      health: none
      guard: 'true'
      steps:
        - name: report
          action: external.agent.replicante.io/report
    - name: paced
      confirmation: {message: go on}
      batch: [1, "${params.count}"]
      batch_pause: ${params.rest}
      health: {settle: "${params.rest}"}
      steps: [{name: paced, action: x}]
    - name: earlier
      order: node.id
      within: node.attributes.zone
      pause: 1s
      steps: [{name: earlier, action: x}]
    - name: clean
      always: true
      steps: [{name: clean, action: x}]
---
apiVersion: replicante.io/v1
kind: Playbook
metadata: {name: short}
spec:
  approval: none
  confirmation: required
  stages:
    - {name: one, batch: 2, pick: {count: 3, at_least: 1}, health: 'node.status == "HEALTHY"', steps: [{name: s, action: x}]}
---
apiVersion: replicante.io/v1
kind: Playbook
metadata: {name: in-maintenance}
spec:
  maintenance:
    enter: {steps: [{name: pause, action: pause, wait_for: 'nodes.all(n, n.attributes.paused)'}], pick: 1}
    exit: {steps: [{name: resume, action: resume}], pick: 1}
  stages:
    - name: one
      steps:
        - {name: dump, action: dump, expect: '!result.stdout.contains("Failed")', lost_after: 1m}
        - {name: sync, action: sync, always: true}
        - {name: rest, sleep: 30s}
        - {name: synced, wait_for: 'node.status == "HEALTHY"'}
