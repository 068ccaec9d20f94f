# The agent of a node. tools/packages runs nfpm on the files that "make install" produces.
name: replicante-agent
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
  agent of Replicante Playbooks
  Reports the state of a node of a datastore cluster to the control plane, and
  runs the commands that its own configuration names when a playbook says so.
  Install it on the machine of each node.
depends: [systemd]
overrides:
  deb: {depends: [systemd], suggests: [openssl, python3, socat, unattended-upgrades]}
contents:
  - {src: usr/bin/repliagent, dst: /usr/bin/repliagent}
  - {src: usr/share/man/man1/repliagent*.1.gz, dst: /usr/share/man/man1/}
  - {src: usr/share/bash-completion/completions/repliagent, dst: /usr/share/bash-completion/completions/repliagent}
  - {src: usr/share/zsh/site-functions/_repliagent, dst: /usr/share/zsh/vendor-completions/_repliagent, packager: deb}
  - {src: usr/share/zsh/site-functions/_repliagent, dst: /usr/share/zsh/site-functions/_repliagent, packager: rpm}
  - {src: usr/share/fish/vendor_completions.d/repliagent.fish, dst: /usr/share/fish/vendor_completions.d/repliagent.fish}
  - {src: packages/repliagent.copyright, dst: /usr/share/doc/replicante-agent/copyright, packager: deb}
  - {src: packages/repliagent.licenses, dst: /usr/share/licenses/replicante-agent/LICENSES, type: license, packager: rpm}
  - {src: packages/lintian-overrides, dst: /usr/share/lintian/overrides/replicante-agent, packager: deb}
  - {dst: /etc/replicante, type: dir, file_info: {mode: 0750}}
  - {dst: /etc/replicante/actions.d, type: dir, file_info: {mode: 0755}}
  - {src: usr/lib/systemd/system/repliagent.service, dst: /usr/lib/systemd/system/repliagent.service}
  - {src: usr/lib/systemd/system/repliagent@.service, dst: /usr/lib/systemd/system/repliagent@.service}
  - {src: usr/lib/tmpfiles.d/repliagent.conf, dst: /usr/lib/tmpfiles.d/repliagent.conf}
  - {src: usr/lib/replicante/unattended-upgrade, dst: /usr/lib/replicante/unattended-upgrade, packager: deb}
  - {src: usr/lib/replicante/await-certificate, dst: /usr/lib/replicante/await-certificate}
  - {src: usr/lib/replicante/drain-haproxy, dst: /usr/lib/replicante/drain-haproxy}
  - {src: usr/lib/replicante/move-address, dst: /usr/lib/replicante/move-address}
  - {src: usr/lib/replicante/move-pgbouncer, dst: /usr/lib/replicante/move-pgbouncer}
  - {src: usr/lib/replicante/restart-behind-pgbouncer, dst: /usr/lib/replicante/restart-behind-pgbouncer}
  - {src: usr/lib/replicante/validate-config, dst: /usr/lib/replicante/validate-config}
  - {src: packages/needrestart/repliagent.conf, dst: /etc/needrestart/conf.d/repliagent.conf, type: config|noreplace, packager: deb}
  - {src: usr/share/doc/replicante/examples/repliagent.yaml, dst: /usr/share/doc/replicante/examples/repliagent.yaml}
  - {src: usr/share/doc/replicante/examples/probes, dst: /usr/share/doc/replicante/examples/probes, type: tree}
scripts:
  postinstall: packages/scripts/agent-postinstall
  preremove: packages/scripts/agent-preremove
  postremove: packages/scripts/agent-postremove
