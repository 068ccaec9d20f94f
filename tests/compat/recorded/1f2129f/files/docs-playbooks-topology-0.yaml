apiVersion: replicante.io/v1
kind: Playbook
metadata: {name: rolling-restart}
spec:
  stages:
    - name: restart
      order_by: 'node.role == "PRIMARY"'
      steps:
        - name: hand_over
          action: agent.replicante.io/hand_over
          when: 'has(node.role) && node.role == "PRIMARY"'
        - {name: restart, action: agent.replicante.io/restart}
