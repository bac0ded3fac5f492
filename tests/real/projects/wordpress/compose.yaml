services:
  web:
    image: php:8-cli
    command: php -d opcache.enable_cli=1 -d sendmail_path=/bin/true -S 0.0.0.0:80 -t /usr/share/wordpress
    environment: {PHP_CLI_SERVER_WORKERS: 4}
    volumes: ["./config:/etc/wordpress", "uploads:/usr/share/wordpress/wp-content/uploads"]
    ports: ["8080:80"]
    restart: unless-stopped
    depends_on: [db]
  db:
    image: mariadb:10.11
    restart: unless-stopped
    environment:
      {MARIADB_DATABASE: wordpress, MARIADB_USER: wordpress, MARIADB_PASSWORD: example, MARIADB_ROOT_PASSWORD: example}
    volumes: ["db:/var/lib/mysql"]
volumes: {db: {}, uploads: {}}
