# The command line for operators. tools/packages runs nfpm on the files that "make install" produces.
name: replicante-ctl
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
  command line of Replicante Playbooks
  Applies playbooks, starts, watches and controls their runs, and manages
  nodes, schedules and access. Install it where operators work.
contents:
  - {src: usr/bin/replictl, dst: /usr/bin/replictl}
  - {src: usr/share/man/man1/replictl*.1.gz, dst: /usr/share/man/man1/}
  - {src: usr/share/bash-completion/completions/replictl, dst: /usr/share/bash-completion/completions/replictl}
  - {src: usr/share/zsh/site-functions/_replictl, dst: /usr/share/zsh/vendor-completions/_replictl, packager: deb}
  - {src: usr/share/zsh/site-functions/_replictl, dst: /usr/share/zsh/site-functions/_replictl, packager: rpm}
  - {src: usr/share/fish/vendor_completions.d/replictl.fish, dst: /usr/share/fish/vendor_completions.d/replictl.fish}
  - {src: packages/replictl.copyright, dst: /usr/share/doc/replicante-ctl/copyright, packager: deb}
  - {src: packages/replictl.licenses, dst: /usr/share/licenses/replicante-ctl/LICENSES, type: license, packager: rpm}
  - {src: packages/lintian-overrides, dst: /usr/share/lintian/overrides/replicante-ctl, packager: deb}
  - {src: usr/share/replicante, dst: /usr/share/replicante, type: tree}
  - {src: usr/share/doc/replicante/examples/ansible, dst: /usr/share/doc/replicante/examples/ansible, type: tree}
