# This playbook has no guard against a crashed primary, because the test checks that the engine handles the crash.
apiVersion: replicante.io/v1
kind: Playbook
metadata: {name: cluster-restart}
spec:
  stages:
    - name: restart
      order_by: 'has(node.role) && node.role == "PRIMARY"'
      steps:
        - {name: failover, action: failover-redis, when: 'has(node.role) && node.role == "PRIMARY"', retry: {attempts: 3, backoff: 2s}}
        # The run may start the crashed server just when the test does.
        - {name: restart, action: restart-redis, wait_for: restart, retry: {attempts: 2}}
      health: {check: 'node.status == "HEALTHY"', settle: 1s}
