#!/bin/bash
# Fills the volume on the first start, and serves it with PHP's own web server. It does not wait for the database.
set -eu
if [ ! -f wp-config.php ]; then
	tar -C /usr/share/wordpress --exclude=wp-config.php --dereference --ignore-failed-read -c . | tar -x
	cat >wp-config.php <<-'EOF'
		<?php
		foreach (['HOST', 'USER', 'PASSWORD', 'NAME'] as $key) define("DB_$key", getenv("WORDPRESS_DB_$key"));
		define('WP_HTTP_BLOCK_EXTERNAL', true);
		define('DISABLE_WP_CRON', true);
		$table_prefix = 'wp_';
		require_once ABSPATH . 'wp-settings.php';
	EOF
fi
php=(php -d extension=mysqlnd -d extension=mysqli -d extension=ctype)
"${php[@]}" -r 'new mysqli(getenv("WORDPRESS_DB_HOST"), getenv("WORDPRESS_DB_USER"), getenv("WORDPRESS_DB_PASSWORD"));'
PHP_CLI_SERVER_WORKERS=3 "${php[@]}" -S 0.0.0.0:80 &
trap exit TERM
wait
