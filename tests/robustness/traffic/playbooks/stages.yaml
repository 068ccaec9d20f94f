apiVersion: replicante.io/v1
kind: Playbook
metadata: {name: stages}
spec:
  description: Two stages in order, beside other shared runs.
  concurrency: shared
  stages:
    - name: prepare
      batch: "50%"
      max_failures: 1
      on_failure: continue
      steps:
        - {name: inspect, action: external.agent.replicante.io/work, timeout: 8s, retry: {attempts: 2, backoff: 100ms}, on_unknown: retry}
    - name: act
      batch: 2
      max_failures: 1
      on_failure: continue
      steps:
        - {name: first, action: external.agent.replicante.io/work, timeout: 8s, on_unknown: retry}
        - {name: second, action: external.agent.replicante.io/work, timeout: 8s, on_unknown: retry}
      health: none
