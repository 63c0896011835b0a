names: ["docker.io/library/wordpress:6"]
packages: [wordpress, php-cli, php-cgi, lighttpd]
links:
  usr/local/bin/php: /usr/bin/php8.2
config: {Entrypoint: [docker-entrypoint.sh], WorkingDir: /var/www/html}
