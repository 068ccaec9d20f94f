apiVersion: replicante.io/v1
kind: Schedule
metadata: {name: weekly-restart}
spec:
  playbook: builtin.restart
  cluster: orders
  cron: "0 3 * * SUN"
  time_zone: Europe/Rome    # default: UTC
