# Restarts one replica, waits for an approval, and then restarts the other nodes. Replace the test actions with your own.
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
      health: &short {settle: 1s}                   # shorter than the default of 5s, because nothing really restarts
    - name: others
      approval: {message: "Is the canary healthy?"}
      targets: '!(node.id in results.canary.restart)'
      order_by: *primary_last
      steps: [{name: restart, action: agent.replicante.io/test.loop, args: {count: 2, delay: 200ms}}]
      health: *short
