# Makes the replica that has received most the primary. The old primary is stopped first, if a healthy replica can take its place, and becomes a
# replica at the end. Between its stop and the moment when the replicas follow the new one, nothing stops the run: no pause, no cancel.
apiVersion: replicante.io/v1
kind: Playbook
metadata:
  name: postgresql-switchover
  version: 1.0.0
  labels: {example: "true", store: postgresql}
spec:
  description: Make the most caught-up replica the primary, and the old primary a replica.
  params:
    - {name: max_lag, type: int, default: 16777216}       # bytes that a replica may be behind
  together: [[stop_primary, promote, repoint]]
  stages:
    - name: stop_primary
      targets: 'node.role == "PRIMARY"'
      guard: >-
        nodes.exists(n, n.status == "HEALTHY" && n.role == "SECONDARY" && n.shards.all(s, s.lag.value <= params.max_lag))
      steps:
        - name: stop
          action: stop-primary
          timeout: 2m
          on_unknown: retry                               # it is safe to repeat, as all of these are
      health: none                                        # it stays down until it joins again

    - name: promote                                       # a server that does not run has no role
      targets: >-
        has(node.role) && node.role == "SECONDARY" && node.id ==
        nodes.filter(n, has(n.role) && n.role == "SECONDARY").sortBy(n, -n.attributes.wal_bytes)[0].id
      steps:
        - name: promote
          action: promote
          args:
            end: '${results.stop_primary.stop.map(id, results.stop_primary.stop[id].payload.end)[0]}'
          timeout: 2m
          on_unknown: retry
      health: {check: 'node.role == "PRIMARY"', timeout: 1m, settle: 0s}     # the others wait for it

    - name: repoint
      targets: has(node.role) && node.role == "SECONDARY"
      batch: "100%"
      steps:
        - name: follow
          action: follow
          args: &primary
            primary: '${nodes.filter(n, has(n.role) && n.role == "PRIMARY")[0].attributes.address}'
          timeout: 2m
          on_unknown: retry

    - name: rejoin
      targets: node.id in results.stop_primary.stop
      steps:
        - name: rejoin
          action: rejoin
          args: *primary
          timeout: 1h
          on_unknown: retry
      health:
        check:
          up: node.status == "HEALTHY"
          one_primary: nodes.exists_one(n, has(n.role) && n.role == "PRIMARY")
          caught_up: node.shards.all(s, s.lag.value <= params.max_lag)
        timeout: 10m
