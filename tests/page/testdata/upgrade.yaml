# Agreed with the DBAs: never during the nightly backup.
apiVersion: replicante.io/v1
kind: Playbook
metadata: {name: upgrade-of-the-orders-database-with-a-name-of-sixty-three-chars}
spec:
  description: Install a version on each node.
  params:
    - {name: version, type: string, required: true, pattern: '\d+\.\d+', description: The version to install.}
    - {name: mode, type: string, choices: [fast, smart], default: smart, description: How the server is stopped.}
    - {name: keep, type: int, min: 1, max: 5, default: 2}
  stages:
    - name: install
      batch: 6 # half of the cluster
      health: none
      steps:
        - name: install
          action: agent.replicante.io/test.success
          args: {version: "${params.version}", mode: "${params.mode}"}
