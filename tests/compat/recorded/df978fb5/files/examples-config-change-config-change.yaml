# Sets a parameter on all servers: first on one replica, then on half of the servers at a time, and on the primary last.
# If a server fails with the new value, all changed servers get their old config file back, in reverse order.
apiVersion: replicante.io/v1
kind: Playbook
metadata:
  name: redis-config-change
  version: 1.0.0
  labels: {example: "true", store: redis}
spec:
  description: Change a parameter of all servers, or of none.
  params:
    - {name: name, type: string, required: true}
    - {name: value, type: string, required: true}
  stages:
    - name: change
      guard: nodes.all(n, n.status == "HEALTHY")          # a server that is already down must not cause a rollback
      order_by: 'node.role == "PRIMARY"'
      batch: [1, "50%"]                                   # the first batch is the canary
      steps:
        - name: apply
          action: apply-config
          args: {name: '${params.name}', value: '${params.value}'}
          timeout: 2m
          on_unknown: retry                               # it is safe to repeat
        - {name: restart, action: agent.replicante.io/restart, on_unknown: retry}
        - name: check
          action: check-writes
          timeout: 1m
          on_unknown: retry
      health:                                             # also checked after each batch of the rollback
        check:
          up: node.status == "HEALTHY"
          one_primary: nodes.exists_one(n, has(n.role) && n.role == "PRIMARY")
        timeout: 5m                                       # a replica may have to copy all data
      on_failure: rollback
      rollback:
        - name: restore
          action: restore-config
          on_unknown: retry
        - name: restart_restored
          action: agent.replicante.io/restart
          retry: {attempts: 3, backoff: 2s}
          on_unknown: retry
