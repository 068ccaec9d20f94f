apiVersion: replicante.io/v1
kind: Playbook
metadata:
  name: galera-backup
  labels: {example: "true", store: galera}
spec:
  description: Dump a database from the node with the fewest clients, which is desynced meanwhile.
  params:
    - {name: database, type: string, required: true}
  stages:
    - name: backup
      targets: 'node.status == "HEALTHY"'
      order_by: node.attributes.clients
      pick: 1
      max_failures: 1                                     # one more node may try
      steps:
        - {name: desync, action: desync, on_unknown: retry}
        - {name: dump, action: dump, args: {database: "${params.database}"}, timeout: 6h, lost_after: 1m, on_unknown: retry}
        - {name: resync, action: resync, always: true, on_unknown: retry, wait_for: 'node.status == "HEALTHY"', timeout: 30m}
      health: {settle: 0s}
