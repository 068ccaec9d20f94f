# shellcheck shell=bash
# The functions of publish.sh, for the rpm repository /srv/repository.

# build NAME VERSION builds and publishes a package. The standard input has the rest of its spec, and $release may set its release.
build() {
  { printf 'Name: %s\nVersion: %s\nRelease: %s\nSummary: a tool\nLicense: MIT\nAutoReqProv: no\n' "$1" "$2" "${release:-1.el9_4}" && cat; } >/root/package.spec
  rpmbuild --quiet -bb -D '_rpmdir /srv/repository' -D '_build_id_links none' -D '__os_install_post %nil' -D '_binary_payload w0.ufdio' /root/package.spec &&
    createrepo_c --quiet --no-database /srv/repository/
}
# own NAME VERSION SCRIPT [FIELD] publishes a small package with a configuration file. It provides the shell, which rpm does not know of.
own() {
  local file=/etc/$1.conf
  [ "$1" != kernel ] || file=/etc/kernel-$2.conf
  build "$1" "$2" <<END
BuildArch: noarch
$([ "$1" != tool ] || echo 'Provides: /bin/sh')
${4:-}
%description
%install
mkdir -p %buildroot/etc
echo "of version $2" >%buildroot$file
%post
$3
%files
%config(noreplace) $file
END
}
redis_version() { redis-server --version | sed 's/.* v=\([0-9.]*\).*/\1/'; }
# redis_again OLD NEW [FIELD] publishes this machine's Redis. It replaces OLD with NEW in the binary.
redis_again() {
  build redis-server "$2" <<END
Epoch: 5
Provides: /bin/sh
Requires: redis-tools = 5:%version
${3:-}
%description
%package -n redis-tools
Summary: the programs
AutoReqProv: no
%description -n redis-tools
%package -n libredis
Summary: a package that nothing depends on
%description -n libredis
%install
install -D -m 644 -t %buildroot/usr/lib/systemd/system /usr/lib/systemd/system/redis-server.service
install -D -t %buildroot/usr/bin /usr/bin/redis-check-rdb
sed -i 's/${1//./[.]}/$2/g' %buildroot/usr/bin/redis-check-rdb
%post
systemctl daemon-reload
%files
/usr/lib/systemd/system/redis-server.service
%files -n redis-tools
/usr/bin/redis-check-rdb
%files -n libredis
END
}
