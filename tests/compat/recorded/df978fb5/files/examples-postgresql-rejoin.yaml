# Turns a failed primary, or a server that has lost its data, into a replica.
apiVersion: replicante.io/v1
kind: Playbook
metadata:
  name: postgresql-rejoin
  version: 1.0.0
  labels: {example: "true", store: postgresql}
spec:
  description: Make a server a replica of the primary again.
  params:
    - {name: server, type: string, required: true}        # the node ID
  stages:
    - name: rejoin
      targets: node.id == params.server
      steps:
        - name: rejoin
          action: rejoin
          args:
            primary: '${nodes.filter(n, n.id != params.server && has(n.role) && n.role == "PRIMARY")[0].attributes.address}'
          timeout: 1h
          on_unknown: retry                               # it is safe to repeat
      health: {check: 'node.status == "HEALTHY" && node.role == "SECONDARY"', timeout: 5m}
