#!/bin/bash
# Usage: publish.sh SHARED PRODUCT SERIES
# Wraps a real program in a package, and publishes it in SHARED/repositories/PRODUCT/SERIES. The package restarts nothing.
set -euo pipefail
shared=$1 product=$2 series=$3
repository=$shared/repositories/$product/$series stores=$shared/datastores
[[ ! -e $repository/Packages ]] || exit 0
root=$(mktemp -d)
trap 'rm -rf "$root"' EXIT
chmod 755 "$root"
home=$root/usr/share/$product
mkdir -p "$repository" "$root/DEBIAN" "$home/bin"

# script NAME LINE writes a program that runs a line.
script() { printf '#!/bin/sh\nexec %s "$@"\n' "$2" >"$home/bin/$1" && chmod +x "$home/bin/$1"; }
quick="-XX:TieredStopAtLevel=1 -XX:+UseSerialGC -XX:-UsePerfData"

# java_17 copies the host's Java, whose links lead out of its folder. Some of them dangle.
java_17() { [[ -d $shared/java ]] || cp -rL "$(dirname "$(dirname "$(realpath "$(command -v java)")")")" "$shared/java" 2>/dev/null || true; }

case $product in
  mongodb)
    cp "$stores/mongodb-$series"/bin/mongo[ds] "$home/bin"
    ln -s "$stores/mongodb-$series/lib" "$home/lib"
    version=$("$home/bin/mongod" --version | sed -n '1s/.* v//p') ;;
  redis)
    if [[ $series == 7.0 ]]; then cp -L /usr/bin/redis-server "$home/bin"; else cp -L "$stores/redis-server-$series/bin/redis-server" "$home/bin"; fi
    ln -s "$stores/redis-server-$series/lib" "$home/lib"
    version=$("$home/bin/redis-server" --version | sed 's/.* v=//; s/ .*//') ;;
  kafka)
    java_17
    libs=("$stores/kafka-$series".*/libs)
    cp -r "${libs[0]}" "$home"
    version=$(basename "$(dirname "${libs[0]}")" | sed s/kafka-//)
    java="$shared/java/bin/java $quick -Xmx256m -Dorg.slf4j.simpleLogger.defaultLogLevel=warn -cp '/usr/share/kafka/libs/*'"
    script kafka-server-start.sh "$java kafka.Kafka"
    script kafka-storage.sh "$java kafka.tools.StorageTool"
    script kafka-features.sh "$java org.apache.kafka.tools.FeatureCommand" ;;
  opensearch)
    if [[ $series == 2 ]]; then
      java_17
      whole=$stores/opensearch-2.19 java="$shared/java/bin/java -Djava.security.manager=allow"
    else
      whole=$stores/opensearch-3.5 java=$whole/lib/jvm/bin/java
    fi
    mkdir "$home"/{modules,plugins,extensions}
    cp -r "$whole/libexec/opensearch/lib" "$home"
    cp -r "$whole/libexec/opensearch/modules/transport-netty4" "$home/modules"
    [[ $series == 2 ]] || cp "$whole"/libexec/opensearch/agent/*bootstrap*.jar "$home/lib"
    version=$(find "$home/lib" -maxdepth 1 -name 'opensearch-[0-9]*' | sed 's/.*opensearch-\([0-9.]*[0-9]\).*/\1/')
    script opensearch "$java $quick -Xms512m -Xmx512m -Dlog4j2.disable.jmx=true -Dlog4j.shutdownHookEnabled=false -Dio.netty.noUnsafe=true \
      -Dopensearch.path.home=/usr/share/opensearch -Dopensearch.path.conf=/etc/store -Dopensearch.distribution.type=tar \
      -cp '/usr/share/opensearch/lib/*' org.opensearch.bootstrap.OpenSearch" ;;
  elasticsearch) # with Elastic's own scripts
    version=$series
    cp -r "$stores/elasticsearch-$version"/{bin,lib,modules,plugins} "$home"
    ln -s "$stores/openjdk-$([[ $version == 7.* ]] && echo 17 || echo 25)/lib/jvm" "$home/jdk" ;;
esac

printf 'Package: %s\nVersion: %s\nArchitecture: all\nMaintainer: nobody <nobody@example.org>\nDescription: a datastore\n' "$product" "$version" >"$root/DEBIAN/control"
chmod -R a+rX "$root"
deb=$repository/$product.deb
dpkg-deb -Znone --build "$root" "$deb" >/dev/null
{ dpkg-deb -f "$deb" && printf 'Filename: ./%s.deb\nSize: %s\nSHA256: %s\n' "$product" "$(stat -c %s "$deb")" "$(sha256sum <"$deb" | cut -d' ' -f1)"; } >"$repository/Packages"
