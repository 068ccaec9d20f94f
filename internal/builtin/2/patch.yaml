apiVersion: replicante.io/v1
kind: Playbook
metadata: {name: builtin.patch}
spec:
  description: Install the system's updates node by node, without the datastore and the agent. Then reboot or restart, only where that is needed.
  params:
    - {name: even_unknown, type: bool, default: false, description: Go on although a datastore hangs or cannot be asked.}
    - {name: skip_failed_sources, type: bool, default: false, description: Go on without the sources that apt or dnf cannot refresh. The run names them.}
    - {name: batch, type: int, min: 1, max: 1000, default: 1, description: How many nodes may go together after the first. A batch takes at most one copy of each shard.}
    - {name: pause, type: duration, min: 0s, max: 24h, default: 0s, description: The wait between two batches.}
    - {name: first_settle, type: duration, min: 0s, max: 30m, default: 30s, description: How long the first node must stay healthy.}
    - {name: settle, type: duration, min: 0s, max: 30m, default: 5s, description: How long each later batch must stay healthy.}
  start_check: true
  final_check: 1m
  stages:
    - name: download                                            # all nodes stay in service
      batch: "100%"
      health: none
      steps:
        - name: download
          action: agent.replicante.io/prepare_patch
          args: {skip_failed_sources: "${params.skip_failed_sources}"}
          timeout: 1h
          on_unknown: retry
    - name: patch
      targets: '!("no_hand_over" in node.caveats)'
      allow_empty: true
      order_by: 'has(node.role) && node.role == "PRIMARY"'
      batch: [1, "${params.batch}"]
      spread: true
      batch_pause: ${params.pause}
      guard:
        check:
          all_answer: 'params.even_unknown || nodes.all(n, n.status != "UNKNOWN")'
      steps:
        - name: patch
          action: agent.replicante.io/patch
          when: 'results.download.download[node.id].payload.needed == true'
          args: {skip_failed_sources: "${params.skip_failed_sources}"}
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
        - name: check_start                                     # skipped if the step before it was skipped, or the agent is too old
          action: agent.replicante.io/check_start
          timeout: 1h
          on_unknown: retry
        - name: restart
          action: agent.replicante.io/restart
          when: 'has(node.needs_restart) && node.needs_restart'
          args: {even_unknown: "${params.even_unknown}"}
          timeout: 1h
          on_unknown: retry
      health: {timeout: 1h, interval: 1s, settle: ["${params.first_settle}", "${params.settle}"]}
  defaults: 2
