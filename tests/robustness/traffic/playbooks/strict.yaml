apiVersion: replicante.io/v1
kind: Playbook
metadata: {name: strict}
spec:
  description: The first failure ends the run.
  params:
    - {name: batch, type: int, min: 1, max: 3, default: 2}
  stages:
    - name: work
      batch: ${params.batch}
      steps:
        - {name: work, action: external.agent.replicante.io/work, args: {fail: 6}, timeout: 8s}
      health: none
