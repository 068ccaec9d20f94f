# Functions that publish packages in the apt repository /srv/repository.

# Redefine before_build to modify /root/package before the package is built.
before_build() { true; }
# build makes a package of the folder /root/package, and publishes it.
build() {
  before_build
  dpkg-deb -Znone --build /root/package /srv/repository >/dev/null
  rm -r /root/package
  (cd /srv/repository && for deb in *.deb; do
    dpkg-deb -f "$deb"
    printf 'Filename: ./%s\nSize: %s\nSHA256: %s\n\n' "$deb" "$(stat -c %s "$deb")" "$(sha256sum <"$deb" | cut -d' ' -f1)"
  done >Packages)
}
# own NAME VERSION POSTINST [FIELD] publishes a small package with a configuration file.
own() {
  mkdir -p /root/package/{DEBIAN,etc}
  printf 'Package: %s\nVersion: %s\nArchitecture: all\nMaintainer: nobody <nobody@example.org>\nDescription: a tool\n%s' "$1" "$2" "${4:+$4$'\n'}" >/root/package/DEBIAN/control
  echo "/etc/$1.conf" >/root/package/DEBIAN/conffiles
  echo "of version $2" >"/root/package/etc/$1.conf"
  printf '#!/bin/sh\n%s\n' "$3" >/root/package/DEBIAN/postinst
  chmod +x /root/package/DEBIAN/postinst
  build
}
# again NAME OLD NEW [FIELD] republishes an installed package. It replaces OLD with NEW in the version and in the binaries.
again() {
  mkdir -p /root/package/DEBIAN
  dpkg -L "$1" | while read -r path; do [ ! -e "$path" ] || [ -d "$path" ] && continue; echo "$path"; done | tar -c --no-recursion -T - 2>/dev/null | tar -x -C /root/package
  for script in preinst postinst prerm postrm conffiles; do cp "/var/lib/dpkg/info/$1.$script" "/root/package/DEBIAN/$script" 2>/dev/null; done
  { dpkg -s "$1" | sed "/^Status:/d; /^Conffiles:/d; /^ \/etc/d; /^Source:/s/ (.*//; s/${2//./\\.}/$3/g"; echo "${4:-}"; } | sed '/^$/d' >/root/package/DEBIAN/control
  [ ${#2} != ${#3} ] || find /root/package/usr/bin -type f -exec sed -i "s/${2//./\\.}/$3/g" {} + 2>/dev/null
  build
}
redis_again() { again redis-server "$@" && again redis-tools "${@:1:2}"; }
