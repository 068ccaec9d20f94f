apiVersion: replicante.io/v1
kind: Playbook
metadata: {name: upgrade}
spec:
  approval: {message: 'upgrade ${run.cluster} for ${run.requested_by}?', timeout: 8h}
  stages:
    - name: canary
      targets: 'node.id == "node-1"'
      steps: [{name: upgrade, action: upgrade}]
    - name: others
      approval: {message: 'is node-1 healthy on ${run.cluster}?', timeout: 24h, on_timeout: reject}
      targets: 'node.id != "node-1"'
      steps: [{name: upgrade, action: upgrade}]
