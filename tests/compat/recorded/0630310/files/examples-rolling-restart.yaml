# Restarts all nodes of a cluster, one by one and the primary last, after another node has taken its place. The actions here are test actions
# of the agents, which only take time. Replace them with your own: the names of commands in the configuration of the agents.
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
          action: agent.replicante.io/test.success  # a real one needs wait_for: 'node.role != "PRIMARY"'
          on_unknown: retry                         # it is safe to repeat after an agent was restarted
        - name: restart
          action: agent.replicante.io/test.loop     # a real one needs wait_for: restart
          args: {count: "${params.ticks}", delay: 250ms}
          on_unknown: retry
      health: {settle: 1s, interval: 1s}            # nothing restarts here; the default is 5s
