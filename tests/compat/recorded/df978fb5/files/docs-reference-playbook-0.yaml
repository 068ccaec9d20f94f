apiVersion: replicante.io/v1
kind: Playbook
metadata:
  name: rolling-restart
  labels: {team: data}
x-restart: &restart {name: restart, action: restart-redis, wait_for: restart}
spec:
  description: Restart every node, the primary last.
  params:
    - {name: ticket, type: string, required: true}
  timeout: 8h
  stages:
    - name: restart
      order_by: 'node.role == "PRIMARY"'
      steps: [*restart]
