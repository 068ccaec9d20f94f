apiVersion: replicante.io/v1
kind: Playbook
metadata: {name: redis-restart}
spec:
  description: Restart the servers one by one, the primary last and after a failover.
  params:
    - {name: max_lag, type: int, default: 1048576}       # bytes
  stages:
    - name: restart
      order_by: 'node.role == "PRIMARY"'
      steps:
        - name: failover                                 # such as redis-cli FAILOVER
          action: failover-redis
          args: {peers: '${nodes.filter(n, n.id != node.id).map(n, n.store_id).join(" ")}'}
          when: 'has(node.role) && node.role == "PRIMARY"'
          retry: {attempts: 3}
          on_unknown: retry
          wait_for: 'node.role != "PRIMARY"'
        - {name: restart, action: restart-redis, wait_for: restart}
      health:
        check:
          up: 'node.status == "HEALTHY"'
          one_primary: 'nodes.exists_one(n, has(n.role) && n.role == "PRIMARY")'
          lag: 'node.shards.all(s, s.lag.value <= params.max_lag)'
        timeout: 10m
