apiVersion: replicante.io/v1
kind: Playbook
metadata: {name: upgrade-without-failover}
spec:
  maintenance:
    enter: {steps: [{name: pause, action: pause-failover, wait_for: 'nodes.all(n, n.attributes.paused)'}], pick: 1}
    exit: {steps: [{name: resume, action: resume-failover, wait_for: 'nodes.all(n, !n.attributes.paused)'}], pick: 1}
  stages:
    - name: upgrade
      steps: [{name: upgrade, action: upgrade, wait_for: restart}]
