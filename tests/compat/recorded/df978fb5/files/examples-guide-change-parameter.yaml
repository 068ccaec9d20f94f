apiVersion: replicante.io/v1
kind: Playbook
metadata: {name: change-parameter}
spec:
  params:
    - {name: name, type: string, required: true}
    - {name: value, type: string, required: true}
  stages:
    - name: change
      guard: 'nodes.all(n, n.status == "HEALTHY")'
      order_by: 'node.role == "PRIMARY"'
      steps:
        - name: set
          action: set-parameter
          args: {name: "${params.name}", value: "${params.value}"}
          on_unknown: retry
        - {name: check, action: check-config, timeout: 30s}
        - {name: restart, action: agent.replicante.io/restart}
      on_failure: rollback
      rollback:
        - {name: restore, action: restore-config, on_unknown: retry}
        - {name: restart_restored, action: agent.replicante.io/restart}
