apiVersion: replicante.io/v1
kind: Playbook
metadata: {name: sample}
spec:
  params:
    - {name: max_lag, type: int, default: 1000}
    - {name: grace, type: duration, default: 30s}
    - {name: note, type: string}
    - {name: table, type: map, default: {size: large}}
  stages:
    - name: backup
      steps:
        - {name: dump, action: dump}
