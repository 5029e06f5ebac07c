# nginx, a worker without a port and a timer; in the whole shop also php-fpm and cron.
# shellcheck shell=bash
cat >/etc/nginx/sites-available/default <<'END'
server {
  listen 80 default_server;
  root /var/www/html;
  location /app/ { proxy_pass http://app:8000/; }
  location /invoice/ { proxy_pass http://back:7000/; }
  location ~ \.php$ { include snippets/fastcgi-php.conf; fastcgi_pass unix:/run/php/php8.2-fpm.sock; }
}
END
echo 'Tea and cups' >/var/www/html/index.html
unit worker.service '[Service]' User=nobody 'ExecStart=sleep infinity' '[Install]' WantedBy=multi-user.target
unit report.service '[Service]' Type=oneshot User=nobody 'ExecStart=curl -sSf -m 10 -d "" http://app:8000/report/timer'
unit report.timer '[Timer]' OnActiveSec=1 OnUnitInactiveSec=3 AccuracySec=100ms '[Install]' WantedBy=multi-user.target
start nginx worker report.timer
[ -n "$WHOLE" ] || exit 0

cat >/var/www/html/cart.php <<'END'
<?php
$db = pg_connect("host=db user=shop password=tea dbname=shop");
echo pg_fetch_result(pg_query($db, "select 6 * 7"), 0), " ", file_get_contents("http://app:8000/version");
END
echo '* * * * * nobody curl -sSf -m 10 -d "" http://app:8000/report/cron' >/etc/cron.d/report
start php8.2-fpm cron
