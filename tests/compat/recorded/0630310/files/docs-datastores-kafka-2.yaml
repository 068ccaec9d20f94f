apiVersion: replicante.io/v1
kind: Playbook
metadata: {name: kafka-restart}
spec:
  description: Restart the brokers one by one, the active controller last.
  stages:
    - name: restart
      order_by: 'node.role == "PRIMARY"'
      steps:
        - {name: restart, action: restart-kafka, timeout: 15m, wait_for: restart}
      health:
        check: 'nodes.all(n, n.status == "HEALTHY")'     # asks all brokers now: their probes run only once a minute
        timeout: 1h
        interval: 30s
