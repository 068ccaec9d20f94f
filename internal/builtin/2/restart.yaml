apiVersion: replicante.io/v1
kind: Playbook
metadata: {name: builtin.restart}
spec:
  description: Restart the datastore node by node. A primary is last, and hands its role over first.
  params:
    - {name: only_needed, type: bool, default: false, description: Leave out nodes that are known not to need a restart.}
    - {name: even_unknown, type: bool, default: false, description: Go on although a datastore hangs or cannot be asked.}
    - {name: primary_first, type: bool, default: false, description: "Restart the primary first and in place, to lower a limit such as PostgreSQL's max_connections."}
    - {name: batch, type: int, min: 1, max: 1000, default: 1, description: How many nodes may go together after the first. A batch takes at most one copy of each shard.}
    - {name: pause, type: duration, min: 0s, max: 24h, default: 0s, description: The wait between two batches.}
    - {name: first_settle, type: duration, min: 0s, max: 30m, default: 30s, description: How long the first node must stay healthy.}
    - {name: settle, type: duration, min: 0s, max: 30m, default: 5s, description: How long each later batch must stay healthy.}
  start_check: true
  final_check: 1m
  stages:
    - name: restart
      targets: '!("no_hand_over" in node.caveats) && (!params.only_needed || !has(node.needs_restart) || node.needs_restart)'
      allow_empty: true
      order_by: '(has(node.role) && node.role == "PRIMARY") != params.primary_first'
      batch: [1, "${params.batch}"]
      spread: true
      batch_pause: ${params.pause}
      guard:
        check:
          all_answer: 'params.even_unknown || nodes.all(n, n.status != "UNKNOWN")'
      steps:
        - name: hand_over
          action: agent.replicante.io/hand_over
          when: 'has(node.role) && node.role == "PRIMARY" && !("no_hand_over" in node.caveats) && !params.primary_first'
          retry: {attempts: 10}
          on_unknown: retry
        - name: restart
          action: agent.replicante.io/restart
          args: {even_unknown: "${params.even_unknown}", in_place: "${params.primary_first}"}
          timeout: 1h
          on_unknown: retry
      health: {timeout: 1h, interval: 100ms, settle: ["${params.first_settle}", "${params.settle}"]}
  defaults: 2
