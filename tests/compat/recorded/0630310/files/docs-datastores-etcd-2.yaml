apiVersion: replicante.io/v1
kind: Playbook
metadata: {name: etcd-restart}
spec:
  description: Restart the members one by one, the leader last and after it has handed its leadership over.
  stages:
    - name: restart
      order_by: 'node.role == "PRIMARY"'
      steps:
        - name: move_leader
          action: move-leader
          when: 'has(node.role) && node.role == "PRIMARY"'
          wait_for: 'node.role != "PRIMARY"'
        - {name: restart, action: restart-etcd, wait_for: restart}
      health:
        check:
          up: 'node.status == "HEALTHY"'
          applied: 'node.shards.all(s, s.lag.value <= 1000)'
        timeout: 10m
