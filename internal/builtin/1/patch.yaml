apiVersion: replicante.io/v1
kind: Playbook
metadata: {name: builtin.patch}
spec:
  description: Install the system's updates node by node, without the datastore and the agent. Then reboot or restart, only where that is needed.
  params:
    - {name: even_unknown, type: bool, default: false, description: Go on although a datastore hangs or cannot be asked.}
  stages:
    - name: download                                            # all nodes stay in service
      batch: "100%"
      health: none
      steps:
        - {name: download, action: agent.replicante.io/prepare_patch, timeout: 1h, on_unknown: retry}
    - name: patch
      targets: '!("no_hand_over" in node.caveats)'
      allow_empty: true
      order_by: 'has(node.role) && node.role == "PRIMARY"'
      guard:
        check:
          all_answer: 'params.even_unknown || nodes.all(n, n.status != "UNKNOWN")'
      steps:
        - name: patch
          action: agent.replicante.io/patch
          when: 'results.download.download[node.id].payload.needed == true'
          timeout: 2h
          on_unknown: retry
        - name: hand_over
          action: agent.replicante.io/hand_over
          when: >-
            has(node.role) && node.role == "PRIMARY" && !("no_hand_over" in node.caveats) &&
            (node.needs_reboot || has(node.needs_restart) && node.needs_restart)
          retry: {attempts: 10}
          on_unknown: retry
        - name: reboot
          action: agent.replicante.io/reboot
          when: node.needs_reboot
          args: {even_unknown: "${params.even_unknown}"}
          timeout: 1h
          wait_for: reboot
          on_unknown: health                                    # the agent ends with its machine
        - name: restart
          action: agent.replicante.io/restart
          when: 'has(node.needs_restart) && node.needs_restart'
          args: {even_unknown: "${params.even_unknown}"}
          timeout: 1h
          on_unknown: retry
      health: {timeout: 1h, interval: 1s, settle: [30s, 5s]}    # the first node is watched longer
  defaults: 2
