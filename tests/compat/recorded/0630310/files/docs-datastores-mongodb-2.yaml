apiVersion: replicante.io/v1
kind: Playbook
metadata: {name: mongodb-restart}
spec:
  description: Restart the members of a replica set one by one, the primary last and after it has stepped down.
  params:
    - {name: max_lag, type: int, default: 10}            # seconds
  stages:
    - name: restart
      order_by: 'node.role == "PRIMARY"'
      steps:
        - name: step_down
          action: step-down
          when: 'has(node.role) && node.role == "PRIMARY"'
          wait_for: 'node.role != "PRIMARY"'
        - {name: restart, action: restart-mongod, wait_for: restart}
      health:
        check:
          up: 'node.status == "HEALTHY"'
          lag: 'node.role == "ARBITER" || node.shards.all(s, s.lag.value <= params.max_lag)'
        timeout: 30m
