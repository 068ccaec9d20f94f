# Restarts a Redis primary and its replicas, one by one. The primary comes last, and first hands its role to a replica.
apiVersion: replicante.io/v1
kind: Playbook
metadata:
  name: redis-rolling-restart
  version: 1.0.0
  labels: {example: "true", store: redis}
spec:
  description: Restart all servers, the primary last and after a failover.
  params:
    - {name: max_lag, type: int, default: 1048576}        # bytes that a replica may be behind
  stages:
    - name: restart
      order_by: 'node.role == "PRIMARY"'                  # decided again before each server: the primary may move
      steps:
        - name: failover                                  # ends once this server is a replica
          when: 'has(node.role) && node.role == "PRIMARY"'     # a server that is down has no role
          action: failover-redis
          args:
            peers: '${nodes.filter(n, n.id != node.id).map(n, n.store_id).join(" ")}'
          timeout: 2m
          retry: {attempts: 3, backoff: 2s}
          on_unknown: retry                               # it is safe to repeat
        - name: restart
          action: restart-redis
          timeout: 2m
          wait_for: restart
      health:
        check:                                            # the run reports which of these checks fails
          up: node.status == "HEALTHY"
          one_primary: nodes.exists_one(n, has(n.role) && n.role == "PRIMARY")
          lag: node.shards.all(s, s.lag.value <= params.max_lag)
