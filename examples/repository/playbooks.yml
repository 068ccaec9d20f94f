# A GitHub workflow that validates pull requests, and applies the playbooks after a merge. Copy it to .github/workflows/.
name: playbooks
on:
  pull_request: {paths: [playbooks/**]}
  push: {branches: [main], paths: [playbooks/**]}

jobs:
  playbooks:
    runs-on: [self-hosted] # the runner needs replictl, and must reach the control plane
    permissions: {contents: read, id-token: write}
    env:
      RCTL_SERVER: https://core-1.example:16016,https://core-2.example:16016,https://core-3.example:16016
    steps:
      - uses: actions/checkout@v4
      - name: Check
        run: |
          replictl validate --offline -R -f playbooks
      - name: Apply
        if: github.event_name == 'push'
        run: |
          RCTL_TOKEN=$(curl -fsS -H "Authorization: Bearer $ACTIONS_ID_TOKEN_REQUEST_TOKEN" "$ACTIONS_ID_TOKEN_REQUEST_URL&audience=playbooks" | jq -r .value)
          export RCTL_TOKEN
          replictl apply -f playbooks --prune --label repository=infra
