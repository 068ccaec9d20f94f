# One node fails. The run acts on no further node, and ends FAILED (the exit code of replictl is 3).
apiVersion: replicante.io/v1
kind: Playbook
metadata: {name: failing-node}
spec:
  description: One node fails, and the run stops.
  params:
    - {name: node, type: string, default: node-2}
  stages:
    - name: work
      health: none                                  # these steps take nothing out of service
      steps:
        - {name: before, action: agent.replicante.io/test.success}
        - {name: break, action: agent.replicante.io/test.fail, when: 'node.id == params.node'}
        - {name: after, action: agent.replicante.io/test.success}
