apiVersion: replicante.io/v1
kind: Playbook
metadata: {name: ramp}
spec:
  description: One node, then half of the nodes at a time; up to half of them may fail.
  membership: {removed: ignore, grace: 5s}
  stages:
    - name: work
      batch: [1, "50%"]
      max_failures: "50%"
      on_failure: continue
      steps:
        - {name: first, action: external.agent.replicante.io/work, timeout: 8s, on_unknown: retry}
        - {name: rest, sleep: 200ms}
        - {name: second, action: external.agent.replicante.io/work, args: {fail: 10}, timeout: 8s}
      health: none
