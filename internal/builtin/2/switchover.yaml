apiVersion: replicante.io/v1
kind: Playbook
metadata: {name: builtin.switchover}
spec:
  description: Move the primary's role away from a node, or to a named node.
  params:
    - {name: from, type: string, default: "", description: The node that gives up the role. By default it is the current primary.}
    - {name: to, type: string, default: "", description: The node that gets the role. By default the driver chooses it.}
    - {name: settle, type: duration, min: 0s, max: 5m, default: 5s, description: How long the old primary must stay a healthy replica.}
  start_check: true
  final_check: 1m
  stages:
    - name: switchover
      targets: >-
        params.from != "" ? node.id == params.from : has(node.role) && node.role == "PRIMARY" &&
        (params.to == "" || nodes.exists(n, n.id == params.to && size(n.shards) > 0 && node.shards.exists(s, s.id == n.shards[0].id)))
      guard:
        check:
          target_healthy: 'nodes.all(n, n.id != params.to || n.status == "HEALTHY")'
        timeout: 5m
      steps:
        - name: move_role
          action: agent.replicante.io/hand_over
          when: 'node.role == "PRIMARY" && node.id != params.to'
          args:
            switchover: true
            to: '${params.to == "" ? "" : nodes.filter(n, n.id == params.to)[0].member_id}'
          retry: {attempts: 3}
          on_unknown: retry
      health: {timeout: 10m, interval: 500ms, settle: "${params.settle}"}
    - name: confirm                                             # a failover may have moved the role again
      targets: 'node.id in [params.from, params.to] || node.id in results.switchover.move_role'
      allow_empty: true
      batch: 2
      health: none
      steps:
        - name: await_role
          when: '(node.role == "PRIMARY") != (node.id == params.to)'
          wait_for: '(node.role == "PRIMARY") == (node.id == params.to)'
          timeout: 30s
  defaults: 2
