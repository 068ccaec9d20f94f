apiVersion: replicante.io/v1
kind: Playbook
metadata:
  name: patroni-change-parameter
  labels: {example: "true", store: patroni}
spec:
  description: Change a parameter of PostgreSQL, and restart the members that need it, the leader last.
  params:
    - {name: name, type: string, required: true}
    - {name: value, type: string, required: true}
  stages:
    - name: set
      guard: 'nodes.all(n, n.status == "HEALTHY")'
      pick: 1
      steps:
        - {name: set, action: set-parameter, args: {name: "${params.name}", value: "${params.value}"}, on_unknown: retry}
      health: none
    - name: applied                                       # pending_restart is valid only after Patroni has processed the value
      steps:
        - {name: await, action: await-parameter, args: {name: "${params.name}", value: "${params.value}"}, timeout: 2m, on_unknown: retry}
      health: none
    - name: restart
      targets: node.attributes.pending_restart
      allow_empty: true
      order_by: 'node.role == "PRIMARY"'
      steps:
        - name: hand_over
          action: agent.replicante.io/hand_over
          when: 'has(node.role) && node.role == "PRIMARY"'
          retry: {attempts: 3}
          on_unknown: retry
        - {name: restart, action: agent.replicante.io/restart, on_unknown: retry}
      health:
        timeout: 10m
        interval: 1s
        settle: 1s
        check:
          up: 'nodes.all(n, n.status == "HEALTHY")'
          applied: '!node.attributes.pending_restart'
    - name: check                                         # Patroni drops a wrong name or value with only a warning
      steps:
        - {name: check, action: check-parameter, args: {name: "${params.name}", value: "${params.value}"}, on_unknown: retry}
      health: none
