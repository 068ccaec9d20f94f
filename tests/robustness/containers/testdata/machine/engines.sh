#!/bin/bash
# Usage: engines.sh ROOT
#
# Adds Compose and Podman 5.8 to a root file system that has Debian's Docker and Podman, and lets the engines run under systemd-nspawn.
# Debian's Podman remains as /usr/bin/podman-4.3. To use it, link /usr/bin/podman to it before the first container is created.
set -euo pipefail
root=$1 conda=$(dirname "$0")/../../../../../tools/conda
podman=$("$conda" podman=5.8)
put() { install -D -m "${2:-644}" /dev/stdin "$root$1"; }

install -D "$("$conda" docker-compose)/bin/docker-compose" "$root/usr/libexec/docker/cli-plugins/docker-compose"
put /etc/docker/daemon.json <<<'{"insecure-registries": ["registry.test:5000"]}'

rm -rf "${root:?}$podman"
mkdir -p "$root${podman%/*}"
cp -a "$podman" "$root$podman" # its programs contain this path
[[ -L $root/usr/bin/podman ]] || mv "$root/usr/bin/podman" "$root/usr/bin/podman-4.3"
ln -sf "$podman/bin/podman" "$root/usr/bin/podman"
put /usr/lib/systemd/system-generators/podman-system-generator 755 <<EOF
#!/bin/sh
PODMAN=/usr/bin/podman exec $podman/libexec/podman/quadlet "\$@"
EOF
# Podman 5.8's own unit also starts the containers with the policy unless-stopped.
sed -i -e 's/restart-policy=always/should-start-on-boot=true/' -e 's|^ExecStop=.*|ExecStop=/usr/bin/podman stop --service --all|' \
  "$root/lib/systemd/system/podman-restart.service"
for prefix in '' "$podman"; do
  put "$prefix/etc/containers/registries.conf" <<EOF
unqualified-search-registries = ["registry.test:5000"]
[[registry]]
location = "registry.test:5000"
insecure = true
EOF
  rm -rf "$root$prefix/etc/containers/registries.conf.d"
  put "$prefix/etc/containers/containers.conf" <<EOF
[containers]
pids_limit = 0
default_ulimits = []
[network]
network_backend = "netavark"
[engine]
runtime = "runc"
conmon_path = ["${prefix:-/usr}/bin/conmon"]
helper_binaries_dir = ["/usr/lib/podman", "/usr/libexec/podman", "/usr/bin"]
[engine.runtimes]
runc = ["${prefix:-/usr}/${prefix:+bin}$([[ $prefix ]] || echo sbin)/runc"]
EOF
done

put /etc/docker/registry/config.yml <<EOF
version: 0.1
log: {level: warn}
storage: {filesystem: {rootdirectory: /var/lib/docker-registry}}
http: {addr: ":5000"}
EOF
put /usr/local/bin/move-tag 755 <<'EOF'
#!/bin/bash
# Usage: move-tag REPOSITORY TAG OTHER_TAG
#
# Makes TAG name the same image as OTHER_TAG in the registry. The engines on the machine do not notice.
set -euo pipefail
manifests=http://registry.test:5000/v2/$1/manifests type=application/vnd.oci.image.index.v1+json
curl -fsS -H "Accept: $type" "$manifests/$3" | curl -fsS -X PUT -H "Content-Type: $type" --data-binary @- "$manifests/$2"
EOF
# A test enables the engine that it uses. Docker's firewall rules would block Podman's published ports.
systemctl --root="$root" -q disable docker.socket docker.service containerd.service \
  podman.socket podman.service podman-restart.service podman-auto-update.service podman-auto-update.timer
