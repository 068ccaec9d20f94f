# Makes the replica that has received most the primary, after the primary was lost, and has the others follow it. What only the lost primary had is
# gone. See to it first that it does not come back as a second primary, and that all replicas that are left answer.
apiVersion: replicante.io/v1
kind: Playbook
metadata:
  name: postgresql-failover
  version: 1.0.0
  labels: {example: "true", store: postgresql}
spec:
  description: Replace a primary that is lost by the replica that has received most.
  together: [[promote, repoint]]
  stages:
    - name: promote
      targets: >-
        has(node.role) && node.role == "SECONDARY" && node.id ==
        nodes.filter(n, has(n.role) && n.role == "SECONDARY").sortBy(n, -n.attributes.wal_bytes)[0].id
      guard: '!nodes.exists(n, has(n.role) && n.role == "PRIMARY")'
      steps:
        - name: promote
          action: promote
          args: {end: 0/0}                                # where the lost primary ended is not known
          timeout: 2m
          on_unknown: retry                               # it is safe to repeat
      health: {check: 'node.role == "PRIMARY"', timeout: 1m, settle: 0s}     # the others wait for it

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
