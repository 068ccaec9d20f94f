apiVersion: replicante.io/v1
kind: Playbook
metadata:
  name: patroni-change-parameter
  labels: {example: "true", store: patroni}
spec:
  description: Change a parameter of PostgreSQL, and restart the members that need it, the leader last.
  params:
    - {name: max_lag, type: int, default: 1048576}        # bytes
    - {name: name, type: string, required: true}
    - {name: value, type: string, required: true}
  stages:
    - name: set
      guard: 'nodes.all(n, n.status == "HEALTHY")'
      pick: 1
      steps:
        - {name: set, action: set-parameter, args: {name: "${params.name}", value: "${params.value}"}, on_unknown: retry}
        - name: applied                                   # only then does each member know whether it needs a restart
          wait_for: 'nodes.all(n, params.name in n.attributes.parameters && n.attributes.parameters[params.name] == params.value)'
          timeout: 2m
      health: none
    - name: restart
      targets: node.attributes.pending_restart
      allow_empty: true
      guard: 'nodes.exists(n, n.status == "HEALTHY" && n.attributes.sync)'
      order_by: 'node.role == "PRIMARY"'
      steps:
        - name: switchover
          action: switchover
          when: 'has(node.role) && node.role == "PRIMARY"'
          args: {candidate: '${nodes.filter(n, n.status == "HEALTHY" && n.attributes.sync)[0].store_id}'}
          # patronictl exits with 0 after a failure, too. If it has stopped waiting for the result, the next step decides.
          expect: 'result.exit_code == 0 && (result.stdout.contains("Successfully switched over") || result.stdout.contains("status unknown"))'
          retry: {attempts: 3}
        - name: demoted
          when: 'node.id in results.restart.switchover && results.restart.switchover[node.id].state == "DONE"'
          wait_for: 'node.status == "HEALTHY" && node.role == "SECONDARY"'
          timeout: 5m
        - name: restart
          action: restart-postgresql
          expect: 'result.exit_code == 0 && result.stdout.contains("Success: restart")'
          retry: {attempts: 5, backoff: 2s}               # Patroni refuses while it is busy with the member
          on_unknown: retry
          lost_after: 1m
          wait_for: restart
      health:
        timeout: 10m
        interval: 1s
        settle: 1s
        check:
          up: 'nodes.all(n, n.status == "HEALTHY")'
          one_primary: 'nodes.exists_one(n, n.role == "PRIMARY")'
          sync: 'nodes.exists(n, n.attributes.sync)'
          caught_up: 'node.shards.all(s, s.lag.value <= params.max_lag)'
          applied: '!node.attributes.pending_restart'
    - name: check                                         # Patroni drops a wrong name or value with only a warning
      steps:
        - {name: check, action: check-parameter, args: {name: "${params.name}", value: "${params.value}"}, on_unknown: retry}
      health: none
