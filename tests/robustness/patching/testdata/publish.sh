#!/bin/bash
# Publishes version $2 of the package "tool" in the repository below $1, replacing other versions. Upgrading to it logs an event,
# requests a reboot, and runs $3.
set -eu
shared=$1 version=$2
tree=$(mktemp -d)
trap 'rm -r "$tree"' EXIT
mkdir -p "$tree/DEBIAN" "$shared/repository"
chmod 755 "$tree" "$tree/DEBIAN"
printf 'Package: tool\nVersion: %s\nArchitecture: all\nMaintainer: Lab <lab@example.com>\nDescription: tool\n' "$version" >"$tree/DEBIAN/control"
install /dev/stdin "$tree/DEBIAN/postinst" <<END
#!/bin/sh
[ -n "\$2" ] || exit 0
echo \$(cat /etc/hostname) patches >>$shared/events
touch /run/reboot-required
$3
END
cd "$shared/repository"
rm -f ./*
dpkg-deb --build "$tree" .
apt-ftparchive packages . >Packages
apt-ftparchive -o APT::FTPArchive::Release::Origin=Lab release . >"$tree/Release"
mv "$tree/Release" .
