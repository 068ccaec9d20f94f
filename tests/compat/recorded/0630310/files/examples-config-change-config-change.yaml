# Sets a parameter in the configuration of all servers: first on one replica, then on half of the servers at a time, on the primary last. If a
# server does not work with it, every server that has it already gets its old configuration again, the last one first.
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
      guard: nodes.all(n, n.status == "HEALTHY")          # else the value would be blamed for a server that was down before
      order_by: 'node.role == "PRIMARY"'
      batch: [1, "50%"]                                   # the first one is the canary
      steps:
        - name: apply
          action: apply-config
          args: {name: '${params.name}', value: '${params.value}'}
          timeout: 2m
          on_unknown: retry                               # it is safe to repeat
          wait_for: restart
        - name: check
          action: check-writes
          timeout: 1m
          on_unknown: retry
      health:                                             # also after each batch of the rollback
        check:
          up: node.status == "HEALTHY"
          one_primary: nodes.exists_one(n, has(n.role) && n.role == "PRIMARY")
        timeout: 5m                                       # a replica may have to copy all data
      on_failure: rollback
      rollback:
        - name: restore
          action: restore-config
          timeout: 2m
          retry: {attempts: 3, backoff: 2s}
          on_unknown: retry
