# Restarts a primary and its replicas, one by one: the primary last, in its place. Each replica has caught up before the next server is restarted.
apiVersion: replicante.io/v1
kind: Playbook
metadata:
  name: postgresql-rolling-restart
  version: 1.0.0
  labels: {example: "true", store: postgresql}
spec:
  description: Restart all servers, the primary last.
  params:
    - {name: max_lag, type: int, default: 16777216}       # bytes that a replica may be behind
  stages:
    - name: restart
      order_by: 'node.role == "PRIMARY"'                  # decided again before each server
      steps:
        - name: restart
          action: restart-postgresql
          timeout: 5m
          wait_for: restart
      health:
        check:                                            # the run names the part that is false, and why
          up: node.status == "HEALTHY"
          caught_up: node.shards.all(s, s.lag.value <= params.max_lag)
        timeout: 10m
