name: Set up
description: Installs Go, and the servers and checkers that a job names.
inputs:
  deps:
    description: What tools/test-deps installs, by name, or "all".
    default: ""
  cache:
    description: The name under which the job keeps what Go has compiled. Jobs compile different things.
    default: ""
runs:
  using: composite
  steps:
    - uses: actions/setup-go@v5
      with:
        go-version: "1.27"
        check-latest: true
        cache: false
    - if: contains(inputs.deps, 'npm') || inputs.deps == 'all'
      uses: actions/setup-node@v4
      with:
        node-version: 26
    - if: inputs.cache != ''
      uses: actions/cache@v4
      with:
        path: |
          ~/.cache/go-build
          ~/go/pkg/mod
        key: go ${{ inputs.cache }} ${{ hashFiles('**/go.sum') }}
    - if: inputs.deps != ''
      uses: mamba-org/setup-micromamba@v2
      with:
        init-shell: none
    - if: inputs.deps != ''
      shell: bash
      env:
        DEPS: ${{ inputs.deps }}
      run: tools/test-deps ${DEPS#all}
