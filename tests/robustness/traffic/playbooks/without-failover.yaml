apiVersion: replicante.io/v1
kind: Playbook
metadata: {name: without-failover}
spec:
  description: One node switches the cluster's failover off while the run works. A failure rolls back, and a report follows.
  membership: {removed: ignore, grace: 5s}
  maintenance:
    enter:
      pick: 1
      steps:
        - name: pause
          action: external.agent.replicante.io/work
          args: {switch: failover, to: "off", fail: 15}
          timeout: 8s
          wait_for: 'nodes.all(n, n.attributes.failover == "off")'
    exit:
      pick: 1
      steps:
        - {name: resume, action: external.agent.replicante.io/work, args: {switch: failover, to: "on", fail: 15}, timeout: 8s}
  stages:
    - name: change
      batch: 2
      on_failure: rollback
      steps:
        - {name: work, action: external.agent.replicante.io/work, args: {fail: 10}, timeout: 8s, on_unknown: retry}
      rollback:
        - {name: undo, action: external.agent.replicante.io/work, timeout: 8s, on_unknown: retry}
      health: none
    - name: report
      always: true
      batch: "100%"
      steps:
        - {name: work, action: external.agent.replicante.io/work, timeout: 8s, on_unknown: retry}
      health: none
