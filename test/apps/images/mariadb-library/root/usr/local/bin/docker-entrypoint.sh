#!/bin/bash
# Creates the database and its user on the first start.
set -eu
mkdir -p /run/mysqld
options=(--no-defaults --user=root --datadir=/var/lib/mysql --socket=/run/mysqld/mysqld.sock --innodb-log-file-size=8M)
if [ ! -d "/var/lib/mysql/$MARIADB_DATABASE" ]; then
	mariadb-install-db "${options[@]}" --skip-test-db --force
	mariadbd "${options[@]}" --bootstrap <<-SQL
		FLUSH PRIVILEGES;
		CREATE USER '$MARIADB_USER'@'%' IDENTIFIED BY '$(cat "$MARIADB_PASSWORD_FILE")';
		CREATE DATABASE \`$MARIADB_DATABASE\`;
		GRANT ALL ON \`$MARIADB_DATABASE\`.* TO '$MARIADB_USER'@'%';
	SQL
fi
exec "$1" "${options[@]}" --skip-name-resolve "${@:2}"
