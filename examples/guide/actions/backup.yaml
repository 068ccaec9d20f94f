actions:
  make-backup: {command: [/usr/local/sbin/make-backup, /var/backups/orders], user: postgres}
  prune-backups: {command: [/usr/local/sbin/prune-backups, /var/backups/orders], user: postgres}
