#!/bin/bash
# Usage: images.sh ROOT
#
# Fills the registry of a root file system with imitations of the official images. It writes the registry's files, and runs no engine.
# Each image also exists with the suffix -novolume, which declares no VOLUME. As in the original, a tag names an index of platforms.
set -euo pipefail
umask 022
root=$1 here=$(realpath "$(dirname "$0")") architecture=$(dpkg --print-architecture)
conda=$here/../../../../../tools/conda store=$root/var/lib/docker-registry/docker/registry/v2
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
tree=$work/tree
rm -rf "$store"

# blob stores a file, and prints its descriptor.
blob() {
  local sum
  sum=$(sha256sum <"$2" | cut -c -64)
  install -D -m 644 "$2" "$store/blobs/sha256/${sum:0:2}/$sum/data"
  jq -nc --arg type "application/vnd.oci.image.$1" --arg sum "$sum" --argjson size "$(stat -c %s "$2")" '{mediaType: $type, digest: "sha256:\($sum)", $size}'
}

link() { mkdir -p "$store/repositories/$1" && printf %s "$2" >"$store/repositories/$1/link"; }

begin_layer() {
  rm -rf "$tree"
  mkdir -p "$tree"/{etc,usr/{bin,sbin,lib,lib64,local/bin}}
  for folder in bin sbin lib lib64; do ln -s "usr/$folder" "$tree/$folder"; done
}

end_layer() { tar -C "$tree" --numeric-owner -cf "$work/layer" . && blob layer.v1.tar "$work/layer"; }

# debian copies programs of the root file system, with the libraries that they load.
debian() {
  local file
  for file in "$@" $(chroot "$root" ldd "$@" | grep -o '\s/[^ ]*' | sort -u); do
    chroot "$root" cat "$file" | install -D /dev/stdin "$tree$file"
  done
}

# forge PACKAGE PREFIX FILES copies files of a conda-forge package, with the package's libraries that they load.
forge() {
  local home file
  home=$("$conda" "$1")
  for file in "${@:3}"; do
    install -D "$home/$file" "$tree$2/$file"
    ldd "$home/$file" | { grep -o "$home/[^ ]*" || true; } | xargs -r install -D -t "$tree$2/lib"
  done
}

# server USER FOLDERS adds the entrypoint, and a server's user with the folders that it owns.
server() {
  printf '%s\n' root:x:0:0::/root:/bin/bash "$1:x:999:999::$2:/bin/sh" >"$tree/etc/passwd"
  printf '%s\n' root:x:0: "$1:x:999:" >"$tree/etc/group"
  for folder in "${@:2}"; do install -d -o 999 -g 999 "$tree$folder"; done
  install "$here/entrypoint-$1.sh" "$tree/usr/local/bin/docker-entrypoint.sh"
}

# image REPOSITORY TAGS CONFIG LAYERS publishes the layers on top of the base layer.
image() {
  local suffix layers config manifest index digest tag
  layers=$(jq -sc . <<<"$base ${*:4}")
  for suffix in '' -novolume; do
    jq -c --arg architecture "$architecture" --arg suffix "$suffix" --argjson layers "$layers" '
      {$architecture, os: "linux", created: "2025-01-01T00:00:00Z", rootfs: {type: "layers", diff_ids: [$layers[].digest]}, history: [$layers[] | {created: "2025-01-01T00:00:00Z"}],
       config: (.Entrypoint = ["docker-entrypoint.sh"] | .Env = ["PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin\(.Path // "")"] + .Env
         | del(.Path) | if $suffix != "" then del(.Volumes) else . end)}' <<<"$3" >"$work/config"
    config=$(blob config.v1+json "$work/config")
    echo "{\"schemaVersion\":2,\"mediaType\":\"application/vnd.oci.image.manifest.v1+json\",\"config\":$config,\"layers\":$layers}" >"$work/manifest"
    manifest=$(blob manifest.v1+json "$work/manifest")
    jq -c --arg architecture "$architecture" \
      '{schemaVersion: 2, mediaType: "application/vnd.oci.image.index.v1+json", manifests: [.platform = {$architecture, os: "linux"}]}' <<<"$manifest" >"$work/index"
    index=$(blob index.v1+json "$work/index" | jq -r .digest)
    for digest in $(jq -r .digest <<<"$base ${*:4} $config"); do link "$1/_layers/${digest/://}" "$digest"; done
    for digest in "$index" "$(jq -r .digest <<<"$manifest")"; do link "$1/_manifests/revisions/${digest/://}" "$digest"; done
    for tag in $2; do
      link "$1/_manifests/tags/$tag$suffix/current" "$index"
      link "$1/_manifests/tags/$tag$suffix/index/${index/://}" "$index"
    done
  done
}

begin_layer
debian /usr/bin/{bash,basename,cat,chmod,chown,cp,cut,dash,dirname,env,find,getent,grep,hostname,id,ls,mkdir,mktemp,mv,rm,sed,setpriv,sleep,tail,touch,tr,true,uname} \
  /usr/lib/"$(uname -m)"-linux-gnu/lib{dl.so.2,m.so.6,pthread.so.0,resolv.so.2,rt.so.1,util.so.1}
ln -s dash "$tree/usr/bin/sh"
mkdir -p "$tree"/{root,run,var/lib} && mkdir -m 1777 "$tree/tmp" && ln -s /run "$tree/var/run"
printf '%s\n' 'passwd: files' 'group: files' 'hosts: files dns' >"$tree/etc/nsswitch.conf"
cp -r "$root/usr/lib/locale" "$tree/usr/lib"
base=$(end_layer)

# redis PACKAGE_VERSION TAGS
redis() {
  begin_layer
  forge "redis-server=$1" /usr/local bin/redis-{server,cli}
  ln -s redis-server "$tree/usr/local/bin/redis-sentinel"
  server redis /data
  local version
  version=$("$tree/usr/local/bin/redis-cli" --version | cut -d ' ' -f 2)
  image redis "$version $2" '{"Cmd": ["redis-server"], "Env": ["REDIS_VERSION='"$version"'"], "WorkingDir": "/data", "Volumes": {"/data": {}},
    "ExposedPorts": {"6379/tcp": {}}}' "$(end_layer)"
}
redis 7.2.8 '7.2 latest'
redis 7.2.11 ''
redis 8.8 8.8

# postgres VERSION TAGS takes the programs from conda-forge.
postgres() {
  local home prefix=/usr/lib/postgresql/${1%.*} version
  home=$("$conda" "postgresql=$1")
  begin_layer
  forge "postgresql=$1" "$prefix" bin/{postgres,initdb,pg_ctl,psql,pg_isready,pg_controldata} lib/{plpgsql,dict_snowball,libpqwalreceiver}.so
  mkdir -p "$tree$prefix/share/extension" "$tree${home%/*}"
  ln -sr "$tree$prefix" "$tree$home" # the programs contain this path
  cp -r "$home"/share/{*.sql,*.sample,*.bki,*.txt,timezonesets,tsearch_data} "$tree$prefix/share"
  cp "$home"/share/extension/plpgsql* "$tree$prefix/share/extension"
  install -D -m 644 -t "$tree$prefix/share/zoneinfo" "$home/share/zoneinfo/UTC"
  sed -i "s|^#listen_addresses.*|listen_addresses = '*'|" "$tree$prefix/share/postgresql.conf.sample"
  server postgres /var/lib/postgresql{,/data} /run/postgresql
  version=$("$home/bin/postgres" --version | cut -d ' ' -f 3)
  image postgres "$version $2" '{"Cmd": ["postgres"], "Path": ":'"$prefix"'/bin", "StopSignal": "SIGINT", "Volumes": {"/var/lib/postgresql/data": {}},
    "Env": ["LANG=C.UTF-8", "PG_MAJOR='"${1%.*}"'", "PG_VERSION='"$version"'-1.pgdg120+1", "PGDATA=/var/lib/postgresql/data"], "ExposedPorts": {"5432/tcp": {}}}' "$(end_layer)"
}
postgres 15.8 '15 latest'
postgres 15.13 ''
postgres 16 16

# conda-forge has no mongosh, so the images have the older shell, mongo.
begin_layer
forge mongodb=5.0 /opt/shell bin/mongo
ln -s /opt/shell/bin/mongo "$tree/usr/bin/mongo"
shell=$(end_layer)

# mongo VERSION TAGS
mongo() {
  begin_layer
  forge "mongodb=$1" /usr bin/mongod
  server mongodb /data/db /data/configdb
  image mongo "$1 $2" '{"Cmd": ["mongod"], "Env": ["MONGO_MAJOR='"${1%.*}"'", "MONGO_VERSION='"$1"'", "HOME=/data/db"],
    "Volumes": {"/data/db": {}, "/data/configdb": {}}, "ExposedPorts": {"27017/tcp": {}}}' "$shell" "$(end_layer)"
}
mongo 6.0.12 '6.0 latest'
mongo 6.0.16 ''

begin_layer
debian /usr/sbin/mariadbd /usr/bin/{mariadb,mariadb-admin,my_print_defaults,resolveip}
cp "$root/usr/bin/mariadb-install-db" "$tree/usr/bin"
mkdir -p "$tree"/{usr/share,usr/lib/mysql/plugin,etc/mysql/conf.d}
cp -r "$root/usr/share/mysql" "$tree/usr/share"
printf '%s\n' '[client-server]' 'socket = /run/mysqld/mysqld.sock' '[mariadbd]' skip-name-resolve 'innodb_log_file_size = 8M' '!includedir /etc/mysql/conf.d/' >"$tree/etc/mysql/my.cnf"
server mysql /var/lib/mysql /run/mysqld
version=$(chroot "$root" mariadbd --version | grep -oP 'Ver \K[0-9.]+')
image mariadb "$version ${version%.*} latest" '{"Cmd": ["mariadbd"], "Env": ["LANG=C.UTF-8", "MARIADB_VERSION=1:'"$version"'+maria~ubu2204"],
  "Volumes": {"/var/lib/mysql": {}}, "ExposedPorts": {"3306/tcp": {}}}' "$(end_layer)"

chroot "$root" chown -R docker-registry: /var/lib/docker-registry
