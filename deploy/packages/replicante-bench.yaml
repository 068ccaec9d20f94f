# The benchmark tool. tools/packages runs nfpm on the files that "make install" produces.
name: replicante-bench
version: ${VERSION}
release: "1"
arch: ${ARCH}
platform: linux
maintainer: ${MAINTAINER}
vendor: Replicante
homepage: https://github.com/replicante-io/playbooks
changelog: packages/changelog.yaml
deb: {compression: "gzip:6", signature: {key_file: "${SIGNING_KEY}"}}
rpm: {buildhost: replicante, signature: {key_file: "${SIGNING_KEY}"}}
section: admin
description: |
  benchmark of Replicante Playbooks
  Measures on your own machines how many nodes a control plane takes, and how
  long a failover lasts, with simulated nodes. No installation needs it.
contents:
  - {src: usr/bin/replibench, dst: /usr/bin/replibench}
  - {src: usr/share/man/man1/replibench*.1.gz, dst: /usr/share/man/man1/}
  - {src: usr/share/bash-completion/completions/replibench, dst: /usr/share/bash-completion/completions/replibench}
  - {src: usr/share/zsh/site-functions/_replibench, dst: /usr/share/zsh/vendor-completions/_replibench, packager: deb}
  - {src: usr/share/zsh/site-functions/_replibench, dst: /usr/share/zsh/site-functions/_replibench, packager: rpm}
  - {src: usr/share/fish/vendor_completions.d/replibench.fish, dst: /usr/share/fish/vendor_completions.d/replibench.fish}
  - {src: packages/replibench.copyright, dst: /usr/share/doc/replicante-bench/copyright, packager: deb}
  - {src: packages/replibench.licenses, dst: /usr/share/licenses/replicante-bench/LICENSES, type: license, packager: rpm}
  - {src: packages/lintian-overrides, dst: /usr/share/lintian/overrides/replicante-bench, packager: deb}
