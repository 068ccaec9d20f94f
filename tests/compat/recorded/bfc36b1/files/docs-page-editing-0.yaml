apiVersion: replicante.io/v1
kind: Playbook
metadata: {name: upgrade}
spec:
  params:
    - {name: version, type: string, required: true, pattern: '\d+\.\d+', description: The version to install.}
    - {name: mode, type: string, choices: [fast, smart], default: smart}
  stages:
    - name: upgrade
      steps:
        - {name: install, action: install-version, args: {version: "${params.version}", mode: "${params.mode}"}}
