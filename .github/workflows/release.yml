# Builds the packages and the bare programs of a tag into a draft release. They are signed if the repository has the secret SIGNING_KEY: a private OpenPGP key.
name: Release
on:
  push:
    tags: ["v[0-9]*"]
permissions:
  contents: write
jobs:
  packages:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # the version comes from the tag
      - uses: ./.github/actions/setup
      - run: tools/test-deps apt-utils gpg # not through the action above, which would run others' code beside the key
      - run: make test-long
      - env:
          KEY: ${{ secrets.SIGNING_KEY }}
        run: |
          file=
          if [ -n "$KEY" ]; then
            file=$RUNNER_TEMP/signing.key
            (umask 077 && printf '%s\n' "$KEY" >"$file")
          fi
          unset KEY
          make packages ARCHES="amd64 arm64" SIGNING_KEY="$file"
      - env:
          GH_TOKEN: ${{ github.token }}
        run: gh release create "$GITHUB_REF_NAME" --draft --verify-tag --generate-notes dist/*
