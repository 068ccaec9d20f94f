apiVersion: replicante.io/v1
kind: Playbook
metadata: {name: replace-node}
spec:
  params:
    - {name: old, type: string, required: true}
    - {name: new, type: string, required: true}
  membership: {added: ignore, removed: ignore, grace: 5m}
  stages:
    - name: join
      targets: 'node.id == params.new'
      steps: [{name: join, action: join, timeout: 1h}]
      health: {check: 'node.status == "HEALTHY" && node.shards.all(s, s.lag.value < 10)', timeout: 6h, interval: 10s}
    - name: leave
      approval: {message: '${params.new} has joined; may ${params.old} leave ${run.cluster}?'}
      targets: 'node.id == params.old'
      health: none
      steps: [{name: leave, action: leave}]
