# Restarts one replica, and the other nodes once somebody has looked at it and approved. Replace the test actions with your own.
apiVersion: replicante.io/v1
kind: Playbook
metadata: {name: approved-stage}
spec:
  description: A stage that somebody has to approve.
  stages:
    - name: canary
      order_by: &primary_last 'node.role == "PRIMARY"'
      pick: 1
      steps: [{name: restart, action: agent.replicante.io/test.success}]
      health: &short {settle: 1s}                   # nothing restarts here; the default is 5s
    - name: others
      approval: {message: "Is the canary well?"}
      targets: '!(node.id in results.canary.restart)'
      order_by: *primary_last
      steps: [{name: restart, action: agent.replicante.io/test.loop, args: {count: 2, delay: 200ms}}]
      health: *short
