apiVersion: replicante.io/v1
kind: Playbook
metadata: {name: switch-primary}
spec:
  together: [[stop_primary, promote]]
  stages:
    - name: stop_primary
      targets: 'node.role == "PRIMARY"'
      guard: 'nodes.exists(n, n.role == "SECONDARY" && n.attributes.candidate && n.status == "HEALTHY")'
      health: none
      steps: [{name: stop, action: stop}]
    - name: promote
      targets: 'has(node.role) && node.role == "SECONDARY" && node.attributes.candidate'
      pick: 1
      steps: [{name: promote, action: promote}]
      health: {check: 'node.role == "PRIMARY"', timeout: 1m}
    - name: rejoin
      targets: 'node.id in results.stop_primary.stop'
      steps: [{name: start, action: start-as-replica}]
