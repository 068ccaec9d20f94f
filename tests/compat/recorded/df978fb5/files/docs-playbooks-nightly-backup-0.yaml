apiVersion: replicante.io/v1
kind: Playbook
metadata: {name: backup}
spec:
  params:
    - {name: keep, type: int, default: 7}
  stages:
    - name: backup
      targets: 'has(node.role) && node.role == "SECONDARY"'
      order_by: '[node.status != "HEALTHY", node.shards[0].lag.value]'
      pick: 1
      max_failures: "100%"
      health: none
      steps:
        - {name: copy, action: make-backup, timeout: 6h, on_unknown: retry}
    - name: clean
      targets: 'node.id in results.backup.copy && results.backup.copy[node.id].state == "DONE"'
      health: none
      steps:
        - {name: prune, action: prune-backups, args: {keep: "${params.keep}"}, on_unknown: retry}
