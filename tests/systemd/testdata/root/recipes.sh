# Runs on the machine, and writes its results to /root/result. Lines that start with # are only for debugging.
exec >>/root/result 2>>/root/errors
export RCTL_SERVER=http://127.0.0.1:16016 RCTL_CLUSTER=redis
. /root/runs.sh

systemctl disable -q --now redis-server
systemd-sysusers
systemd-tmpfiles --create >/dev/null
mkdir -p /opt/redis /srv/cache
printf 'dir /srv/cache\nsave 3600 1\n' >/srv/cache/redis.conf
chown redis /srv/cache

# The test's machine is itself a container, with low limits and without overlays or a keyring.
printf '[containers]\nkeyring=false\ndefault_ulimits=["nofile=1024:1024", "nproc=1024:1024"]\n' >/etc/containers/containers.conf
printf '[storage]\ndriver="vfs"\nrunroot="/run/containers/storage"\ngraphroot="/var/lib/containers/storage"\n' >/etc/containers/storage.conf
printf '[[registry]]\nlocation="127.0.0.1:5000"\ninsecure=true\n' >/etc/containers/registries.conf
echo '{version: 0.1, storage: {inmemory: {}}, http: {addr: "127.0.0.1:5000"}}' >/etc/docker/registry/config.yml
systemctl restart docker-registry

for version in 7.0.91 7.0.92; do
  mkdir -p /srv/$version/bin
  tar -ch $(ldd /usr/bin/redis-server | grep -o '/[^ ]*') 2>/dev/null | tar -x -C /srv/$version
  sed "s/7[.]0[.][0-9][0-9]/$version/g" /usr/bin/redis-server | install /dev/stdin /srv/$version/bin/redis-server
  (cd /srv && tar -czf redis-$version.tar.gz $version/bin && sha256sum redis-$version.tar.gz >>/opt/redis/SHA256SUMS)
  tar -c -C /srv/$version . | podman import -q - built >/dev/null
  wait_for podman push -q built 127.0.0.1:5000/redis:$version
  podman rmi built >/dev/null
done
cp /srv/redis-7.0.{92,93}.tar.gz
head -n 1 /opt/redis/SHA256SUMS | sed s/7.0.91/7.0.93/ >>/opt/redis/SHA256SUMS

# block LANGUAGE NUMBER prints a block of the manual's page.
block() {
  awk -v fence='```'"$1" -v wanted="$2" '/^```/ { inside = $0 == fence && ++seen == wanted; next } inside' /root/tarballs.md /root/released_container.md |
    sed 's,https://files.example,file:///srv,; s,registry.example,127.0.0.1:5000,'
}
info() { redis-cli info server | tr -d '\r' | sed -n "s/^$1://p"; }
upgrade() { outcome builtin.upgrade -p first_settle=1s -p "version=$1"; }

# follow NAME NUMBER SCRIPT follows a recipe. Version 7.0.93 has a wrong checksum, and no image.
follow() {
  systemctl stop cache repliagent
  block ini "$2" >/etc/systemd/system/cache.service
  { printf 'node: {id: r1, cluster: redis}\napi: {listen: none}\nreplicas: ["http://127.0.0.1:16016"]\n' && block yaml "$2"; } >/etc/replicante/repliagent.yaml
  systemctl daemon-reload
  systemctl enable -q --now cache
  wait_for redis-cli ping
  journalctl -q -n 5 -u cache | note
  redis-cli set key "$1" >/dev/null || end
  systemctl start repliagent
  wait_for node_has 7.0.91
  node_has 7.0.91 || end
  wait_for replictl plan builtin.reboot
  local before
  before=$(info run_id)
  echo "$1: broken=$(upgrade 7.0.93) other_series=$(has "not of the series" env REPLICANTE_ARG_VERSION=7.2.4 "$3" 7.0 unused unused) untouched=$(has "$before" info run_id)"
  echo "$1: upgraded=$(upgrade 7.0.92) version=$(info redis_version) key=$(redis-cli get key)"
}

wait_for systemctl is-active etcd
replicore store init --config /etc/replicante/replicore.yaml >/dev/null
systemctl start replicore
REPLICANTE_ARG_VERSION=7.0.91 install-tarball 7.0 file:///srv/redis-VERSION.tar.gz /opt/redis
follow tarball 1 install-tarball
REPLICANTE_ARG_VERSION=7.0.91 pull-image 7.0 127.0.0.1:5000/redis localhost/cache:current >/dev/null
follow container 2 pull-image
end
