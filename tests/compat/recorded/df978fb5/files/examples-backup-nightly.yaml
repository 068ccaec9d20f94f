# Starts the backup every night at 02:00. If the control plane is down then, the backup can start late, until 06:00.
apiVersion: replicante.io/v1
kind: Schedule
metadata:
  name: nightly-backup
spec:
  playbook: postgresql-backup
  cluster: backup
  params: {keep: 14}
  cron: "0 2 * * *"
  time_zone: Europe/Rome
  start_within: 4h
  if_running: queue                                       # if the previous backup is still running, wait for it
