# For the agent of docs/reference/agent-protocol.md: one playbook succeeds, one fails, and one takes a while.
apiVersion: replicante.io/v1
kind: Playbook
metadata: {name: agent-restart}
spec:
  stages:
    - name: restart
      steps: [{name: restart, action: example.org/restart}]
---
apiVersion: replicante.io/v1
kind: Playbook
metadata: {name: agent-upgrade}
spec:
  stages:
    - name: upgrade
      steps: [{name: upgrade, action: example.org/upgrade}]
---
apiVersion: replicante.io/v1
kind: Playbook
metadata: {name: agent-backup}
spec:
  stages:
    - name: backup
      health: none                                  # a backup takes nothing out of service
      steps: [{name: backup, action: example.org/backup}]
