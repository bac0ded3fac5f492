<?php
define('DB_HOST', 'db');
define('DB_PASSWORD', 'example');
define('WP_CONTENT_DIR', '/usr/share/wordpress/wp-content');
// No update checks, and no other calls to the outside.
define('WP_HTTP_BLOCK_EXTERNAL', true);
define('AUTOMATIC_UPDATER_DISABLED', true);
define('DISABLE_WP_CRON', true);
