"""Shows without Polyarch that WordPress publishes a post twice if the database's reply is lost.

unshare --map-root-user --net python tests/real/double_post.py
"""

import contextlib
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
require ABSPATH . 'wp-settings.php';
require ABSPATH . 'wp-admin/includes/upgrade.php';
wp_install('Notes', 'ada', 'ada@example.com', false);
foreach (['Answered', 'Unanswered'] as $title) {
    $post = wp_insert_post(['post_title' => $title, 'post_status' => 'publish']);
    wp_insert_comment(['comment_post_ID' => $post, 'comment_content' => $title]);
    $posts = count(get_posts(['title' => $title]));
    $comments = count(get_comments(['post_id' => $post]));
    echo "$title: $posts published, $comments commented\\n";
}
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
            subprocess.run(
                ["php", "-d", "sendmail_path=/bin/true", "-d", "error_reporting=1", "-r", PROGRAM], check=True
            )
        finally:
            server.terminate()
