# The first node fails while the second one still works: the run must fail, but has not ended.
apiVersion: replicante.io/v1
kind: Playbook
metadata: {name: doomed}
spec:
  stages:
    - name: upgrade
      batch: 2
      health: none
      steps:
        - {name: slow, action: agent.replicante.io/test.loop, args: {count: 3000, delay: 1s}, when: 'node.id.endsWith("-2")'}
        - {name: prepare, action: agent.replicante.io/test.loop, args: {count: 3, delay: 100ms}}
        - {name: install, action: agent.replicante.io/test.fail}
---
# The run waits after eight nodes of its first stage.
apiVersion: replicante.io/v1
kind: Playbook
metadata: {name: two-stages}
spec:
  stages:
    - {name: restart, batch: 8, batch_pause: 1h, health: none, steps: [{name: restart, action: agent.replicante.io/test.success}]}
    - {name: verify, batch: 12, health: none, steps: [{name: verify, action: agent.replicante.io/test.success}]}
