"""Shows without Polyarch that WordPress publishes a post twice if the database's reply is lost, and what
it does when a second process sends the same post or comment just before the first stores its own.

unshare --map-root-user --net python tests/real/double_post.py
"""

import contextlib
import os
import shlex
import socket
import socketserver
import subprocess
import tempfile
import threading
import time
from pathlib import Path

PROGRAM = """
foreach (['DB_HOST' => '127.0.0.1:3307', 'DB_NAME' => 'test', 'DB_USER' => 'root', 'DB_PASSWORD' => '',
          'ABSPATH' => '/usr/share/wordpress/', 'WP_HTTP_BLOCK_EXTERNAL' => true, 'WP_INSTALLING' => true,
          'WP_SITEURL' => 'http://localhost'] as $name => $value) define($name, $value);
$table_prefix = 'wp_';
$_SERVER['REMOTE_ADDR'] = '127.0.0.1';
require ABSPATH . 'wp-settings.php';
require ABSPATH . 'wp-admin/includes/upgrade.php';
function send($table, $text) {
    wp_set_current_user(1);
    if ($table == 'posts') wp_insert_post(['post_title' => $text, 'post_status' => 'publish']);
    else wp_handle_comment_submission(['comment_post_ID' => 1, 'comment' => $text]);
}
if (isset($argv[1])) { send($argv[1], 'Overlapping'); exit; }
wp_install('Notes', 'ada', 'ada@example.com', false);
foreach (['Answered', 'Unanswered'] as $title) {
    $post = wp_insert_post(['post_title' => $title, 'post_status' => 'publish']);
    wp_insert_comment(['comment_post_ID' => $post, 'comment_content' => $title]);
    $posts = count(get_posts(['title' => $title]));
    $comments = count(get_comments(['post_id' => $post]));
    echo "$title: $posts published, $comments commented\\n";
}
add_filter('query', function ($sql) {
    if (preg_match('/^INSERT INTO `wp_(posts|comments)`.*Overlapping/', $sql, $found))
        system(getenv('AGAIN') . " $found[1]");
    return $sql;
});
foreach (['posts', 'comments'] as $table)
    foreach (['Serial', 'Serial', 'Overlapping'] as $text) send($table, $text);
foreach (['Serial', 'Overlapping'] as $text) {
    $slugs = join(' and ', $wpdb->get_col("SELECT post_name FROM wp_posts WHERE post_title = '$text'"));
    $comments = $wpdb->get_var("SELECT count(*) FROM wp_comments WHERE comment_content = '$text'");
    echo "$text: the slugs $slugs, $comments commented\\n";
}
add_filter('query', function ($sql) {
    if (str_starts_with($sql, 'UPDATE `wp_term_taxonomy`') && doing_action('transition_post_status'))
        system(getenv('AGAIN') . ' posts');
    return $sql;
});
send('posts', 'Counted');
$count = $wpdb->get_var('SELECT count FROM wp_term_taxonomy WHERE term_id = 1');
$posts = $wpdb->get_var('SELECT count(*) FROM wp_term_relationships WHERE term_taxonomy_id = 1');
echo "Just before the count is stored: the category counts $count of its $posts posts\\n";
"""
lost = set()


class Proxy(socketserver.BaseRequestHandler):
    """Ends the connection in place of the reply to the first such INSERT into each table."""

    def handle(self):
        with socket.create_connection(("127.0.0.1", 3306)) as database:
            self.is_muted = False
            threading.Thread(target=self.ask, args=[database], daemon=True).start()
            while (reply := database.recv(65536)) and not self.is_muted:
                self.request.sendall(reply)

    def ask(self, database):
        with contextlib.suppress(OSError):
            while query := self.request.recv(65536):
                if b"INSERT INTO" in query and b"Unanswered" in query and query[5:26] not in lost:
                    lost.add(query[5:26])
                    self.is_muted = True
                database.sendall(query)


subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
with tempfile.TemporaryDirectory() as folder:
    options = ["--no-defaults", "--user=root", f"--datadir={folder}/data"]
    subprocess.run(["mariadb-install-db", *options], check=True, capture_output=True)
    options += ["--skip-grant-tables", "--bind-address=127.0.0.1", f"--socket={folder}/socket"]
    with subprocess.Popen(["/usr/sbin/mariadbd", *options], stderr=subprocess.DEVNULL) as server:
        try:
            while not Path(folder, "socket").exists():
                assert server.poll() is None, "MariaDB has not started"
                time.sleep(0.1)
            proxy = socketserver.ThreadingTCPServer(("127.0.0.1", 3307), Proxy)
            threading.Thread(target=proxy.serve_forever, daemon=True).start()
            php = ["php", "-d", "sendmail_path=/bin/true", "-d", "error_reporting=1", "-r", PROGRAM]
            subprocess.run(php, check=True, env={**os.environ, "AGAIN": shlex.join(php)})
        finally:
            server.terminate()
