apiVersion: replicante.io/v1
kind: Schedule
metadata: {name: nightly-backup}
spec:
  playbook: backup
  cluster: orders
  params: {keep: 14}
  cron: "0 2 * * *"
  time_zone: Europe/Rome    # default: UTC
  start_within: 2h          # make up for a missed start until 04:00
  if_running: skip          # if last night's backup is still running
