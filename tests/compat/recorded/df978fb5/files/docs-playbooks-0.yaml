apiVersion: replicante.io/v1
kind: Playbook
metadata: {name: restart}
spec:
  params:
    - {name: max_lag, type: int, default: 5}          # seconds
  stages:
    - name: restart
      order_by: 'node.role == "PRIMARY"'
      steps:
        - {name: restart, action: agent.replicante.io/restart}
      health:
        check:
          up: 'node.status == "HEALTHY"'
          lag: 'node.shards.all(s, s.lag.value <= params.max_lag)'
        settle: [2m, 10s]                             # watch the first node longer
        timeout: 5m
