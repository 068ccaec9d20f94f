apiVersion: replicante.io/v1
kind: Campaign
metadata: {name: in-stages}
spec:
  description: One cluster first, then the others after an approval. The first failure ends it.
  stages:
    - name: staging
      targets: 'cluster.labels.env == "staging"'
      run: {playbook: revised}
      wait_after: 1s
    - name: production
      targets: 'cluster.labels.env == "production"'
      approval: required
      at_once: 1
      run: {playbook: revised}
---
apiVersion: replicante.io/v1
kind: Campaign
metadata: {name: in-slots}
spec:
  description: Its children pause when nodes fail, and run beside others. It pauses at its first failure.
  stages:
    - name: all
      targets: 'cluster.labels.env != ""'
      at_once: [1, 2]
      on_failure: pause
      run: {playbook: careful}
---
apiVersion: replicante.io/v1
kind: Campaign
metadata: {name: twice}
spec:
  description: It has to be approved, and runs two playbooks in each cluster.
  approval: required
  stages:
    - name: first
      targets: 'cluster.labels.env != ""'
      at_once: 2
      max_failures: 1
      run: {playbook: revised}
    - name: second
      targets: 'cluster.labels.env != ""'
      allow_empty: true
      at_once: "100%"
      on_failure: continue
      run: {playbook: strict}
