apiVersion: replicante.io/v1
kind: Playbook
metadata: {name: busy}
spec:
  description: Something is always running on some node of the cluster.
  membership: {removed: ignore, grace: 15s}
  stages:
    - name: one_by_one
      on_failure: continue
      steps:
        - {name: first, action: external.agent.replicante.io/work, timeout: 10s, lost_after: 15s, on_unknown: retry}
        - {name: second, action: external.agent.replicante.io/work, timeout: 10s, lost_after: 15s, on_unknown: retry}
      health: {check: 'node.status == "HEALTHY"', timeout: 1m, settle: 0s}
    - name: together
      batch: 2
      on_failure: continue
      steps:
        - {name: first, action: external.agent.replicante.io/work, timeout: 10s, lost_after: 15s, on_unknown: retry}
        - {name: second, action: external.agent.replicante.io/work, args: {fail: 20}, timeout: 10s, lost_after: 15s, retry: {attempts: 3, backoff: 100ms}, on_unknown: retry}
      health: none
