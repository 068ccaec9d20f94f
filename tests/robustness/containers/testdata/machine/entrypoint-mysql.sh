#!/bin/bash
# Starts MariaDB as its own user. A new database gets root's password from MARIADB_ROOT_PASSWORD or MYSQL_ROOT_PASSWORD.
set -e
[[ $1 != -* ]] || set -- mariadbd "$@"
[[ $1 == mariadbd ]] || exec "$@"
if ((EUID == 0)); then
  find /var/lib/mysql /run/mysqld ! -user mysql -exec chown mysql: {} +
  exec setpriv --reuid mysql --regid mysql --clear-groups "$0" "$@"
fi
if [[ ! -d /var/lib/mysql/mysql ]]; then
  password=${MARIADB_ROOT_PASSWORD:-${MYSQL_ROOT_PASSWORD:?a new database needs MARIADB_ROOT_PASSWORD}}
  mariadb-install-db --datadir=/var/lib/mysql --auth-root-authentication-method=normal --skip-test-db --cross-bootstrap
  mariadbd --bootstrap <<EOF
FLUSH PRIVILEGES;
DROP USER IF EXISTS root@'127.0.0.1', root@'::1';
GRANT ALL ON *.* TO root@localhost IDENTIFIED BY '$password', root@'%' IDENTIFIED BY '$password' WITH GRANT OPTION;
${MARIADB_DATABASE:+CREATE DATABASE \`$MARIADB_DATABASE\`;}
EOF
fi
exec "$@"
