apiVersion: replicante.io/v1
kind: Playbook
metadata: {name: lenient}
spec:
  description: No failure is allowed, and none may happen because an agent is slow or restarts.
  stages:
    - name: work
      targets: 'node.id.startsWith("node-")'
      batch: 2
      max_failures: 0
      steps:
        - name: work
          action: external.agent.replicante.io/work
          timeout: 60s
          retry: {attempts: 10, backoff: 100ms, max_backoff: 1s}
          on_unknown: retry
      health: {check: 'node.status == "HEALTHY"', timeout: 60s, interval: 1s, settle: 300ms}
