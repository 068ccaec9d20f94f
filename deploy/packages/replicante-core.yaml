# The control plane. tools/packages runs nfpm on the files that "make install" produces.
name: replicante-core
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
  control plane of Replicante Playbooks
  Runs playbooks over the nodes of datastore clusters: restarts, upgrades,
  backups, node by node, in batches, with health checks in between. Install it
  on the machines of the replicas. Each needs etcd, and a MongoDB replica set or
  SQLite.
depends: [systemd]
contents:
  - {src: usr/bin/replicore, dst: /usr/bin/replicore}
  - {src: usr/share/man/man1/replicore*.1.gz, dst: /usr/share/man/man1/}
  - {src: usr/share/bash-completion/completions/replicore, dst: /usr/share/bash-completion/completions/replicore}
  - {src: usr/share/zsh/site-functions/_replicore, dst: /usr/share/zsh/vendor-completions/_replicore, packager: deb}
  - {src: usr/share/zsh/site-functions/_replicore, dst: /usr/share/zsh/site-functions/_replicore, packager: rpm}
  - {src: usr/share/fish/vendor_completions.d/replicore.fish, dst: /usr/share/fish/vendor_completions.d/replicore.fish}
  - {src: packages/replicore.copyright, dst: /usr/share/doc/replicante-core/copyright, packager: deb}
  - {src: packages/replicore.licenses, dst: /usr/share/licenses/replicante-core/LICENSES, type: license, packager: rpm}
  - {src: packages/lintian-overrides, dst: /usr/share/lintian/overrides/replicante-core, packager: deb}
  - {src: usr/lib/systemd/system/replicore.service, dst: /usr/lib/systemd/system/replicore.service}
  - {src: usr/lib/systemd/system/replicore-etcd.service, dst: /usr/lib/systemd/system/replicore-etcd.service}
  - {src: usr/lib/systemd/system/replicore-mongodb.service, dst: /usr/lib/systemd/system/replicore-mongodb.service}
  - {src: usr/lib/systemd/system/replicore-first-start.service, dst: /usr/lib/systemd/system/replicore-first-start.service}
  - {src: usr/lib/sysusers.d/replicore.conf, dst: /usr/lib/sysusers.d/replicore.conf}
  - {src: usr/lib/tmpfiles.d/replicore.conf, dst: /usr/lib/tmpfiles.d/replicore.conf}
  - {src: packages/needrestart/replicore.conf, dst: /etc/needrestart/conf.d/replicore.conf, type: config|noreplace, packager: deb}
  - {src: usr/share/doc/replicante/*.md, dst: /usr/share/doc/replicante/}
  - {src: usr/share/doc/replicante/datastores, dst: /usr/share/doc/replicante/datastores, type: tree}
  - {src: usr/share/doc/replicante/files, dst: /usr/share/doc/replicante/files, type: tree}
  - {src: usr/share/doc/replicante/install, dst: /usr/share/doc/replicante/install, type: tree}
  - {src: usr/share/doc/replicante/operations, dst: /usr/share/doc/replicante/operations, type: tree}
  - {src: usr/share/doc/replicante/playbooks, dst: /usr/share/doc/replicante/playbooks, type: tree}
  - {src: usr/share/doc/replicante/reference, dst: /usr/share/doc/replicante/reference, type: tree}
  - {src: usr/share/doc/replicante/security, dst: /usr/share/doc/replicante/security, type: tree}
  - {src: usr/share/doc/replicante/tasks, dst: /usr/share/doc/replicante/tasks, type: tree}
  - {src: usr/share/doc/replicante/troubleshooting, dst: /usr/share/doc/replicante/troubleshooting, type: tree}
  - {src: usr/share/doc/replicante/images, dst: /usr/share/doc/replicante/images, type: tree}
  - {src: usr/share/doc/replicante/grafana, dst: /usr/share/doc/replicante/grafana, type: tree}
  - {src: usr/share/doc/replicante/prometheus, dst: /usr/share/doc/replicante/prometheus, type: tree}
  - {src: usr/share/doc/replicante/examples/core-*.yaml, dst: /usr/share/doc/replicante/examples/}
  - {src: usr/share/doc/replicante/examples/etcd-1.yaml, dst: /usr/share/doc/replicante/examples/etcd-1.yaml}
scripts:
  postinstall: packages/scripts/core-postinstall
  preremove: packages/scripts/core-preremove
  postremove: packages/scripts/core-postremove
