apiVersion: replicante.io/v1
kind: Schedule
metadata: {name: nightly-backups}
spec: {playbook: backup, selector: {engine: postgresql}, cron: "0 2 * * *"}
