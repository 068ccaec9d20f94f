# Restarts every member of an etcd cluster, one by one. The leader is the last: it hands its leadership over first. Each member has caught up before
# the next one is restarted.
apiVersion: replicante.io/v1
kind: Playbook
metadata:
  name: etcd-rolling-restart
  version: 1.0.0
  labels: {example: "true", store: etcd}
spec:
  description: Restart all members, the leader last.
  params:
    - {name: max_lag, type: int, default: 100}            # entries that a member may be behind
  stages:
    - name: restart
      order_by: 'node.role == "PRIMARY"'                  # decided again before each member: leadership moves
      steps:
        - name: move_leader                               # ends once this member follows
          when: 'has(node.role) && node.role == "PRIMARY"'     # a member that is down has no role
          action: move-leader
          timeout: 30s
          retry: {attempts: 3, backoff: 1s}
          on_unknown: retry                               # it is safe to repeat
        - name: restart
          action: restart-etcd
          timeout: 2m
          wait_for: restart
      health:
        check:                                            # the run names the part that is false, and why
          up: node.status == "HEALTHY"
          caught_up: node.shards.all(s, s.lag.value <= params.max_lag)
