apiVersion: replicante.io/v1
kind: Playbook
metadata: {name: rolling-restart}
spec:
  stages:
    - name: restart
      order_by: 'node.role == "PRIMARY"'   # the primary last, whichever node that is by then
      steps:
        - {name: failover, action: failover-redis, when: 'has(node.role) && node.role == "PRIMARY"', wait_for: 'node.role != "PRIMARY"'}
        - {name: restart, action: restart-redis, wait_for: restart}
