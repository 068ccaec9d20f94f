apiVersion: replicante.io/v1
kind: Schedule
metadata: {name: nightly-backup}
spec:
  playbook: backup
  cluster: orders
  params: {keep: 7}
  cron: "0 2 * * *"
  time_zone: Europe/Rome
