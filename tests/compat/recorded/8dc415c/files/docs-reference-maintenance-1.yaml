apiVersion: replicante.io/v1
kind: Playbook
metadata: {name: switchover}
spec:
  together: [[stop_primary, promote]]
  stages:
    - name: stop_primary
      targets: 'node.role == "PRIMARY"'
      health: none
      steps: [{name: stop, action: stop}]
    - name: promote
      targets: 'has(node.role) && node.role == "SECONDARY" && node.attributes.zone == "b"'
      health: {check: 'node.role == "PRIMARY"', timeout: 1m}
      steps: [{name: promote, action: promote}]
