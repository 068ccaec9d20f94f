apiVersion: replicante.io/v1
kind: Playbook
metadata: {name: builtin.hold}
spec:
  description: Let another tool take one node out of service. Only repliagent hold and replictl node hold start it.
  membership: {added: ignore, removed: fail}
  stages:
    - name: hold
      steps:                                                    # a hold skips the actions that its agent does not have
        - name: hand_over
          action: agent.replicante.io/hand_over
          when: 'has(node.role) && node.role == "PRIMARY" && !("no_hand_over" in node.caveats)'
          retry: {attempts: 10}
          on_unknown: retry
        - name: leave
          action: agent.replicante.io/leave
          when: 'node.status != "UNAVAILABLE" && node.status != "UNREACHABLE"'
          args: {even_unknown: true}
          timeout: 1h
          on_unknown: retry
        - name: hold
          wait_for: release
        - name: rejoin
          action: agent.replicante.io/rejoin
          always: true
          timeout: 720h
          lost_after: 720h
          retry: {attempts: 100}
          on_unknown: retry
      health: {timeout: 720h, interval: 1s, settle: 5s}         # long before that, the hold is overdue
  defaults: 2
