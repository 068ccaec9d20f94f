# Upgrades one node, then the others in batches, and the primary last.
apiVersion: replicante.io/v1
kind: Playbook
metadata: {name: upgrade, version: 1.4.0}
spec:
  description: Upgrade all nodes, a canary first and the primary last.
  params:
    - {name: version, type: string, description: The version to install., choices: ["7.2.5", "7.4.1"], default: "7.4.1"}
    - {name: ticks, type: int, description: "How long a restart takes, in tenths of a second.", min: 0, max: 600, default: 10}
    - {name: broken, type: string, description: A node on which the check fails., default: none}
  stages:
    - name: canary
      targets: 'node.id.endsWith("-2")'   # one node is enough to find a bad package
      health: none
      steps: &steps
        - {name: install, action: agent.replicante.io/test.success, args: {version: "${params.version}"}}
        - {name: restart, action: agent.replicante.io/test.loop, args: {count: "${params.ticks}", delay: 100ms}}
        - {name: check, action: agent.replicante.io/test.fail, when: 'node.id == params.broken'}
    - name: others
      targets: '!node.id.endsWith("-2")'
      order_by: 'node.role == "PRIMARY"'
      batch: 4
      health: none
      steps: *steps
---
apiVersion: replicante.io/v1
kind: Cluster
metadata: {name: orders, labels: {engine: postgres, env: production}}
spec: {description: Orders of the web shop.}
