apiVersion: replicante.io/v1
kind: Playbook
metadata: {name: builtin.restart}
spec:
  description: Restart the datastore node by node. A primary is last, and hands its role over first.
  params:
    - {name: only_needed, type: bool, default: false, description: Leave out nodes that are known not to need a restart.}
    - {name: even_unknown, type: bool, default: false, description: Go on although a datastore hangs or cannot be asked.}
  stages:
    - name: restart
      targets: '!("no_hand_over" in node.caveats) && (!params.only_needed || !has(node.needs_restart) || node.needs_restart)'
      allow_empty: true
      order_by: 'has(node.role) && node.role == "PRIMARY"'
      guard:
        check:
          all_answer: 'params.even_unknown || nodes.all(n, n.status != "UNKNOWN")'
      steps:
        - name: hand_over
          action: agent.replicante.io/hand_over
          when: 'has(node.role) && node.role == "PRIMARY" && !("no_hand_over" in node.caveats)'
          retry: {attempts: 10}
          on_unknown: retry
        - name: restart
          action: agent.replicante.io/restart
          args: {even_unknown: "${params.even_unknown}"}
          timeout: 1h
          on_unknown: retry
      health: {timeout: 1h, interval: 100ms, settle: [30s, 5s]}    # the first node is watched longer
  defaults: 2
