# Replaces a lost primary: promotes the replica that has received the most WAL, and points the other replicas to it.
# Writes that reached no replica are lost. Before you start, make sure that the old primary cannot come back as a second
# primary. The run waits for a replica that does not answer, because that replica may have the most WAL. To go on without it,
# disable its node.
apiVersion: replicante.io/v1
kind: Playbook
metadata:
  name: postgresql-failover
  version: 1.0.0
  labels: {example: "true", store: postgresql}
spec:
  description: Replace a lost primary with the replica that has received the most WAL.
  together: [[promote, repoint]]
  stages:
    - name: all_answer                                    # a stage of its own, so that the next one chooses among all replicas
      targets: has(node.role) && node.role == "SECONDARY"
      batch: "100%"
      steps:
        - name: await_replicas
          wait_for: >-                                    # only the server that the replicas follow may be silent
            nodes.filter(n, n.status == "UNREACHABLE" || !has(n.role)).size() <= 1 &&
            nodes.all(n, n.status != "UNREACHABLE" && has(n.role) ||
              nodes.exists(r, has(r.attributes.upstream) && r.attributes.upstream == n.attributes.address))
          timeout: 10m
      health: none

    - name: promote
      targets: >-
        has(node.role) && node.role == "SECONDARY" && node.id ==
        nodes.filter(n, has(n.role) && n.role == "SECONDARY").sortBy(n, -n.attributes.wal_bytes)[0].id
      guard: '!nodes.exists(n, has(n.role) && n.role == "PRIMARY")'
      steps:
        - name: promote
          action: promote
          args: {end: 0/0}                                # the last WAL position of the lost primary is unknown
          timeout: 2m
          on_unknown: retry                               # it is safe to repeat
      health: {check: 'node.role == "PRIMARY"', timeout: 1m, settle: 0s}     # repoint the replicas without delay

    - name: repoint
      targets: has(node.role) && node.role == "SECONDARY"
      batch: "100%"
      steps:
        - name: follow
          action: follow
          args:
            primary: '${nodes.filter(n, has(n.role) && n.role == "PRIMARY")[0].attributes.address}'
          timeout: 2m
          on_unknown: retry
