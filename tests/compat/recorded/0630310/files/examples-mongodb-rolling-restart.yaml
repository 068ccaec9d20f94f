# Restarts every member of a replica set, one by one. The primary is the last: it steps down first. Each member has caught up before the next one
# is restarted.
apiVersion: replicante.io/v1
kind: Playbook
metadata:
  name: mongodb-rolling-restart
  version: 1.0.0
  labels: {example: "true", store: mongodb}
spec:
  description: Restart all members, the primary last.
  params:
    - {name: max_lag, type: int, default: 10}             # seconds that a member may be behind
  stages:
    - name: restart
      order_by: 'node.role == "PRIMARY"'                  # decided again before each member: the primary may change
      steps:
        - name: step_down                                 # ends once another member is the primary
          when: 'has(node.role) && node.role == "PRIMARY"'     # a member that is down has no role
          action: step-down
          timeout: 2m
          retry: {attempts: 3, backoff: 2s}
          on_unknown: retry                               # it is safe to repeat
        - name: restart
          action: restart-mongod
          timeout: 5m
          wait_for: restart
      health:
        check:                                            # the run names the part that is false, and why
          up: node.status == "HEALTHY"                    # then the set has a primary, too
          caught_up: node.role == "ARBITER" || node.shards.all(s, s.lag.value <= params.max_lag)
        timeout: 10m
