apiVersion: replicante.io/v1
kind: Playbook
metadata: {name: rolling-restart}
spec:
  stages:
    - name: restart
      order_by: 'node.role == "PRIMARY"'
      steps:
        - name: step_down
          action: step-down
          when: 'has(node.role) && node.role == "PRIMARY"'
          wait_for: 'node.role != "PRIMARY"'
        - {name: restart, action: restart, wait_for: restart}
