# gunicorn as a service and behind a socket unit, and a program for each connection; in the whole shop also mosquitto.
# shellcheck shell=bash
gunicorn="ExecStart=gunicorn --chdir /opt/shop --threads 4"
unit app.service '[Unit]' After=network.target '[Service]' User=www-data "Environment=WHOLE=$WHOLE" \
  "$gunicorn --bind 0.0.0.0:8000 app:respond" '[Install]' WantedBy=multi-user.target
unit invoice.socket '[Socket]' ListenStream=7000 '[Install]' WantedBy=sockets.target
unit invoice.service '[Service]' User=www-data "$gunicorn app:respond"
unit stock.socket '[Socket]' ListenStream=7001 Accept=yes '[Install]' WantedBy=sockets.target
unit stock@.service '[Service]' User=nobody StandardInput=socket 'ExecStart=echo 12 cups'
start app invoice.socket stock.socket
[ -n "$WHOLE" ] || exit 0

printf '%s\n' 'listener 1883' 'allow_anonymous true' >/etc/mosquitto/conf.d/shop.conf
start mosquitto
