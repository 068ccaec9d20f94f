apiVersion: replicante.io/v1
kind: Playbook
metadata: {name: postgresql-restart}
spec:
  description: Restart the servers one by one, the primary last and after a switchover.
  params:
    - {name: max_lag, type: int, default: 16777216}      # bytes of WAL
  stages:
    - name: restart
      order_by: 'node.role == "PRIMARY"'
      steps:
        - name: switchover                               # such as patronictl switchover
          action: switchover-postgresql
          when: 'has(node.role) && node.role == "PRIMARY"'
          wait_for: 'node.role != "PRIMARY"'
        - {name: restart, action: restart-postgresql, wait_for: restart}
      health:
        check:
          up: 'node.status == "HEALTHY"'
          one_primary: 'nodes.exists_one(n, has(n.role) && n.role == "PRIMARY")'
          lag: 'node.shards.all(s, s.lag.value <= params.max_lag)'
        timeout: 30m
