# Stops the primary, promotes the replica that has received the most WAL, and turns the old primary into a replica.
# The primary is stopped only if a healthy replica can take over. From then on, a pause or cancel takes effect only after the
# replicas follow the new primary.
apiVersion: replicante.io/v1
kind: Playbook
metadata:
  name: postgresql-switchover
  version: 1.0.0
  labels: {example: "true", store: postgresql}
spec:
  description: Make the most caught-up replica the primary, and the old primary a replica.
  together: [[stop_primary, promote, repoint]]
  stages:
    - name: stop_primary
      targets: 'node.role == "PRIMARY"'
      guard: 'nodes.exists(n, n.status == "HEALTHY" && n.role == "SECONDARY")'     # a lagging replica is not HEALTHY
      steps:
        - name: stop
          action: stop-primary
          timeout: 2m
          on_unknown: retry                               # all actions of this playbook are safe to repeat
      health: none                                        # the old primary stays down until the last stage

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
      health: {check: 'node.role == "PRIMARY"', timeout: 1m, settle: 0s}     # repoint the replicas without delay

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
        timeout: 10m
