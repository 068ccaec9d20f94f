# Backs up the healthy replica with the least lag. If the backup fails, the next replica tries. The primary is never used.
# Old backups are removed only after a backup has succeeded.
apiVersion: replicante.io/v1
kind: Playbook
metadata:
  name: postgresql-backup
  version: 1.0.0
  labels: {example: "true", store: postgresql}
spec:
  description: Back up the least lagging replica.
  params:
    - {name: keep, type: int, default: 7}                 # how many backups to keep
    - {name: max_rate, type: string, default: 100M}       # bytes per second, limited so that the replica can still serve
  stages:
    - name: backup
      targets: 'has(node.role) && node.role == "SECONDARY"'
      order_by: '[node.status != "HEALTHY", node.shards[0].lag.value]'
      pick: 1                                             # one backup is enough
      max_failures: "100%"                                # try every replica if necessary
      health: none                                        # a backup changes nothing
      steps:
        - name: backup
          action: backup-postgresql
          args: {name: '${run.id}', max_rate: '${params.max_rate}'}
          timeout: 6h
          on_unknown: retry                               # it is safe to repeat

    - name: clean
      targets: 'node.id in results.backup.backup && results.backup.backup[node.id].state == "DONE"'
      health: none
      steps:
        - name: remove_old
          action: remove-old-backups
          args: {keep: '${params.keep}'}
          on_unknown: retry
