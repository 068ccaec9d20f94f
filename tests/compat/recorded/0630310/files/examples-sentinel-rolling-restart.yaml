apiVersion: replicante.io/v1
kind: Playbook
metadata:
  name: sentinel-rolling-restart
  labels: {example: "true", store: redis}
spec:
  description: Restart the Sentinels one by one, then the servers, the primary last and after a failover.
  params:
    - {name: max_lag, type: int, default: 1048576}        # bytes
  stages:
    - name: sentinels
      steps:
        - name: restart
          action: restart-sentinel
          wait_for: 'node.attributes.sentinel_start_id != before.attributes.sentinel_start_id'
      health: &well
        check:
          up: 'nodes.all(n, n.status == "HEALTHY")'
          one_primary: 'nodes.exists_one(n, n.role == "PRIMARY")'
          discovered: 'node.attributes.sentinels >= nodes.size() && node.attributes.sentinel_replicas >= nodes.size() - 1'
          caught_up: 'node.shards.all(s, s.lag.value <= params.max_lag)'
        timeout: 10m
        interval: 1s
        settle: 1s
    - name: servers
      order_by: 'node.role == "PRIMARY"'
      steps:
        - name: pause                                     # SENTINEL FAILOVER does not stop the old primary from acknowledging writes
          action: pause-writes
          when: &primary 'has(node.role) && node.role == "PRIMARY"'
          expect: &ok 'result.exit_code == 0 && result.stdout.startsWith("OK")'    # redis-cli exits with 0 after an error, too
          timeout: 30s
        - name: caught_up
          when: *primary
          wait_for: 'nodes.all(n, n.shards.all(s, s.lag.value == 0))'
          timeout: 30s
        - name: failover
          action: failover
          when: *primary
          expect: 'result.exit_code == 0 && (result.stdout.startsWith("OK") || result.stdout.startsWith("INPROG"))'
          retry: {attempts: 4, backoff: 1s}
          timeout: 30s
        - name: promoted
          when: *primary
          wait_for: 'node.attributes.sentinel_primary != node.store_id'
          timeout: 1m
        - name: follow                                    # Sentinel cannot tell a paused server to do so
          action: follow
          when: *primary
          args: {primary: "${node.attributes.sentinel_primary}"}
          on_unknown: retry
        - {name: resume, action: resume-writes, always: true, when: 'node.status != "UNAVAILABLE"', expect: *ok, on_unknown: retry}
        - {name: restart, action: restart-redis, wait_for: restart, lost_after: 1m}
      health: *well
