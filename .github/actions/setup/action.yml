name: Set up
description: Installs Go, and the servers and checkers that a job names.
inputs:
  deps:
    description: What tools/test-deps installs, by name, or "all".
    default: ""
runs:
  using: composite
  steps:
    - uses: actions/setup-go@v5
      with:
        go-version: "1.26"
        check-latest: true
        cache-dependency-path: "**/go.sum"
    - if: inputs.deps != ''
      uses: mamba-org/setup-micromamba@v2
      with:
        init-shell: none
    - if: inputs.deps != ''
      shell: bash
      env:
        DEPS: ${{ inputs.deps }}
      run: tools/test-deps ${DEPS#all}
