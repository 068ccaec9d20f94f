apiVersion: replicante.io/v1
kind: Playbook
metadata: {name: without-alerts}
spec:
  description: Each node switches its own alerts off while the run works. A failure pauses the run.
  membership: {removed: ignore, grace: 5s}
  maintenance:
    enter:
      steps:
        - {name: silence, action: external.agent.replicante.io/work, args: {switch: alerts, to: "off", fail: 3}, timeout: 8s}
    exit:
      steps:
        - {name: unsilence, action: external.agent.replicante.io/work, args: {switch: alerts, to: "on"}, timeout: 8s}
  stages:
    - name: change
      batch: 2
      on_failure: pause
      steps:
        - {name: work, action: external.agent.replicante.io/work, args: {fail: 10}, timeout: 8s, on_unknown: retry}
      health: none
