apiVersion: replicante.io/v1
kind: Playbook
metadata: {name: quiet-restart}
spec:
  maintenance:
    enter: {steps: [{name: mute, action: mute-alerts}]}
    exit: {steps: [{name: unmute, action: unmute-alerts}]}
  stages:
    - name: restart
      steps: [{name: restart, action: agent.replicante.io/restart}]
