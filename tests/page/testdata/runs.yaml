# Of 40 nodes, one is done, two fail, and 37 are not reached.
apiVersion: replicante.io/v1
kind: Playbook
metadata: {name: patch}
spec:
  stages:
    - name: patch
      batch: [1, 2, 40]
      health: none
      steps:
        - {name: install, action: agent.replicante.io/test.fail, when: 'node.id in ["node-2", "node-3"]'}
        - {name: check, action: agent.replicante.io/test.success}
---
# A canary, and the others after an approval.
apiVersion: replicante.io/v1
kind: Playbook
metadata: {name: upgrade}
spec:
  params: [{name: version, type: string, default: "7.4"}]
  stages:
    - name: canary
      order_by: &primary_last 'node.role == "PRIMARY"'
      pick: 1
      health: none
      steps: [{name: upgrade, action: agent.replicante.io/test.loop, args: {count: 1, delay: 1ms}}]
    - name: others
      approval: {message: "Is the canary healthy?"}
      targets: '!(node.id in results.canary.upgrade)'
      order_by: *primary_last
      batch: [1, 36, 1]
      health: none
      steps:
        - {name: step_down, action: agent.replicante.io/test.success, when: 'node.role == "PRIMARY"'}
        - {name: upgrade, action: agent.replicante.io/test.success, args: {version: "${params.version}"}}
---
# The run waits after 29 of 40 restarts.
apiVersion: replicante.io/v1
kind: Playbook
metadata: {name: restart}
spec:
  stages:
    - name: check
      batch: 100%
      health: none
      steps: [{name: check, action: agent.replicante.io/test.success}]
    - name: restart
      order_by: 'node.role == "PRIMARY"'
      batch: [29, 5]
      batch_pause: 1h
      health: none
      steps: [{name: restart, action: agent.replicante.io/test.success}]
    - name: verify
      batch: 100%
      health: none
      steps: [{name: check, action: agent.replicante.io/test.success}]
