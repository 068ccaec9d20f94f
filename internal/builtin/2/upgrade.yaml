apiVersion: replicante.io/v1
kind: Playbook
metadata: {name: builtin.upgrade}
spec:
  description: Upgrade the datastore's packages within their release series, node by node. A node with nothing to install stays in service.
  params:
    - {name: version, type: string, default: "", pattern: '([0-9][0-9A-Za-z.:+~_^-]*)?', description: "Such as 7.0.15. By default it is the newest."}
    - {name: even_unknown, type: bool, default: false, description: Go on although a datastore hangs or cannot be asked.}
    - {name: skip_failed_sources, type: bool, default: false, description: Go on without the sources that apt or dnf cannot refresh. The run names them.}
    - {name: batch, type: int, min: 1, max: 1000, default: 1, description: How many nodes may go together after the first. A batch takes at most one copy of each shard.}
    - {name: pause, type: duration, min: 0s, max: 24h, default: 0s, description: The wait between two batches.}
    - {name: first_settle, type: duration, min: 0s, max: 30m, default: 30s, description: How long the first node must stay healthy.}
    - {name: settle, type: duration, min: 0s, max: 30m, default: 5s, description: How long each later batch must stay healthy.}
  start_check: true
  final_check: 1m
  stages:
    - name: choose                                              # one node decides the versions for all
      pick: 1
      health: none
      steps:
        - name: choose
          action: agent.replicante.io/prepare_upgrade
          args: {version: "${params.version}", skip_failed_sources: "${params.skip_failed_sources}"}
          timeout: 1h
          on_unknown: retry
    - name: download                                            # all nodes stay in service
      batch: "100%"
      health: none
      steps:
        - name: download
          action: agent.replicante.io/prepare_upgrade
          args:
            version: "${params.version}"
            versions: &chosen '${results.choose.choose.map(id, results.choose.choose[id].payload).filter(p, has(p.versions))[0].versions}'
            skip_failed_sources: "${params.skip_failed_sources}"
          timeout: 1h
          on_unknown: retry
    - name: upgrade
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
        - name: hand_over
          action: agent.replicante.io/hand_over
          when: >-
            has(node.role) && node.role == "PRIMARY" && !("no_hand_over" in node.caveats) &&
            results.download.download[node.id].payload.needed == true
          retry: {attempts: 10}
          on_unknown: retry
        - name: upgrade
          action: agent.replicante.io/upgrade
          when: 'results.download.download[node.id].payload.needed == true'
          args:
            version: "${params.version}"
            versions: *chosen
            even_unknown: "${params.even_unknown}"
            skip_failed_sources: "${params.skip_failed_sources}"
          timeout: 2h
          on_unknown: retry
      health: {timeout: 1h, interval: 1s, settle: ["${params.first_settle}", "${params.settle}"]}
  defaults: 2
