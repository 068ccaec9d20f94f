# Restarts all nodes of a cluster, one by one and the primary last, after another node has taken its place. The actions here are test actions
# of the agents, which do nothing but wait. For a real cluster, use builtin.restart or your own actions.
apiVersion: replicante.io/v1
kind: Playbook
metadata: {name: rolling-restart, version: 1.0.0, labels: {example: "true"}}
spec:
  description: Restart all nodes one by one, the primary last.
  params:
    - {name: ticks, type: int, default: 4}          # how long a restart takes, in quarters of a second
  stages:
    - name: restart
      order_by: 'node.role == "PRIMARY"'            # false comes first; decided again before each node, as the role may move
      steps:
        - name: step_down
          when: 'has(node.role) && node.role == "PRIMARY"'
          action: agent.replicante.io/test.success  # your own command would need wait_for: 'node.role != "PRIMARY"'
          on_unknown: retry                         # it is safe to repeat after an agent was restarted
        - name: restart
          action: agent.replicante.io/test.loop     # your own command would need wait_for: restart
          args: {count: "${params.ticks}", delay: 250ms}
          on_unknown: retry
      health: {settle: 1s, interval: 1s}            # shorter than the default of 5s, because nothing really restarts
