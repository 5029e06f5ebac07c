# Redis; in the whole shop also PostgreSQL, which admits two hosts, and a container with a published port.
# shellcheck shell=bash
printf '%s\n' 'bind 0.0.0.0' 'requirepass tea' >>/etc/redis/redis.conf
start redis-server
[ -n "$WHOLE" ] || exit 0

echo "listen_addresses = '*'" >/etc/postgresql/15/main/conf.d/shop.conf
printf 'host shop shop %s/32 scram-sha-256\n' 192.0.2.11 192.0.2.12 >>/etc/postgresql/15/main/pg_hba.conf
start postgresql
runuser -u postgres -- psql -q -c "create user shop password 'tea'" -c 'create database shop owner shop'

# This host is itself in namespaces, with its files on an overlay.
printf '%s\n' '[storage]' 'driver = "vfs"' 'graphroot = "/var/lib/containers/storage"' 'runroot = "/run/containers/storage"' \
  >/etc/containers/storage.conf
printf '%s\n' '[containers]' 'keyring = false' 'default_ulimits = []' 'pids_limit = 0' '[network]' 'network_backend = "netavark"' \
  >/etc/containers/containers.conf
systemctl -q unmask podman.service podman.socket
install -D /bin/busybox /srv/pictures/busybox
echo 'a teapot' >/srv/pictures/index.html
tar -c -C /srv/pictures . | podman import -q - pictures
podman create -q --name pictures --cgroups disabled --ulimit nofile=1024 --ulimit nproc=1024 -p 8088:80 pictures /busybox httpd -f
podman generate systemd --name --time 1 pictures >/etc/systemd/system/pictures.service
start pictures
