names: ["docker.io/library/mariadb:10.11"]
packages: [mariadb-server, mariadb-client]
config: {Entrypoint: [docker-entrypoint.sh], Cmd: [mariadbd]}
