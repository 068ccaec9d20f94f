apiVersion: replicante.io/v1
kind: Playbook
metadata: {name: change}
spec:
  stages:
    - name: change
      health: {settle: 0s}
      steps: [{name: apply, action: external.agent.replicante.io/apply}]
      on_failure: rollback
      rollback: [{name: restore, action: external.agent.replicante.io/restore}]
    - name: report
      always: true
      health: {settle: 0s}
      steps: [{name: report, action: external.agent.replicante.io/report}]
---
apiVersion: replicante.io/v1
kind: Playbook
metadata: {name: two-changes}
spec:
  stages:
    - name: prepare
      health: {settle: 0s}
      steps: [{name: prepare, action: external.agent.replicante.io/prepare}]
      rollback: [{name: tidy, action: external.agent.replicante.io/tidy}]
    - name: change
      health: {settle: 0s}
      steps: [{name: apply, action: external.agent.replicante.io/apply}]
      on_failure: rollback_run
      rollback: [{name: restore, action: external.agent.replicante.io/restore}]
---
apiVersion: replicante.io/v1
kind: Playbook
metadata: {name: bounce}
spec:
  stages:
    - name: bounce
      health: none
      steps: [{name: prepare, action: prepare}, {name: bounce, action: bounce}]
---
apiVersion: replicante.io/v1
kind: Playbook
metadata: {name: short-timeout}
spec:
  stages:
    - name: change
      health: none
      steps: [{name: apply, action: external.agent.replicante.io/apply, timeout: 2s, lost_after: 3s}]
    - name: report
      always: true
      health: none
      steps: [{name: report, action: external.agent.replicante.io/report}]
---
apiVersion: replicante.io/v1
kind: Playbook
metadata: {name: switchover}
spec:
  together: [[stop, promote]]
  stages:
    - name: stop
      health: {settle: 0s}
      steps: [{name: prepare, action: external.agent.replicante.io/prepare}]
    - name: promote
      health: {settle: 0s}
      steps: [{name: apply, action: external.agent.replicante.io/apply}]
    - name: after
      health: {settle: 0s}
      steps: [{name: report, action: external.agent.replicante.io/report}]
---
apiVersion: replicante.io/v1
kind: Playbook
metadata: {name: approved}
spec:
  params: [{name: version, type: string, default: "8.0"}]
  approval: {message: 'upgrade ${run.cluster} to ${params.version}?', timeout: 1h}
  stages:
    - name: canary
      targets: 'node.attributes.zone == "a"'
      health: {settle: 0s}
      steps: [{name: apply, action: external.agent.replicante.io/apply}]
    - name: others
      targets: 'node.attributes.zone != "a"'
      approval: {message: 'is the canary of ${run.cluster} healthy?', timeout: 1h}
      health: {settle: 0s}
      steps: [{name: apply, action: external.agent.replicante.io/apply}]
---
apiVersion: replicante.io/v1
kind: Playbook
metadata: {name: approved-in-time}
spec:
  approval: {timeout: 1s, on_timeout: approve}
  stages:
    - name: canary
      targets: 'node.attributes.zone == "a"'
      health: {settle: 0s}
      steps: [{name: apply, action: external.agent.replicante.io/apply}]
    - name: others
      targets: 'node.attributes.zone != "a"'
      approval: {timeout: 1s, on_timeout: reject}
      health: {settle: 0s}
      steps: [{name: apply, action: external.agent.replicante.io/apply}]
