apiVersion: replicante.io/v1
kind: Playbook
metadata: {name: foreign}
spec:
  description: Nodes of foreign agents, which may fail, among others, which may not.
  stages:
    - name: work
      order_by: 'node.id'
      batch: "50%"
      on_failure: continue
      steps:
        # An agent is down for up to 8 s, and the next attempt to reach it may come 3 s later.
        - {name: work, action: external.agent.replicante.io/work, timeout: 12s, on_unknown: retry}
      health: none
