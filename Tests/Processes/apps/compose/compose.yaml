# The image has only the folders and links that lead to the host's /usr.
x-program: &program
  image: base
  volumes: [/usr:/usr:ro, /opt/compose:/app:ro]
  restart: always

services:
  web:
    <<: *program
    command: [nginx, -c, /app/nginx.conf, -e, stderr]
    ports: ["${PORT:-8080}:80"]
    networks: [front]
    depends_on: {api: {condition: service_healthy}}
  api:
    <<: *program
    command: [python3, /app/api.py]
    environment: {PROJECT: "${COMPOSE_PROJECT_NAME}", VERSION: "${VERSION:-v1}"}
    labels: {mesh-node.io/version: "${VERSION:-v1}"}
    expose: ["8000"]
    networks: [front, back]
    healthcheck: {test: [CMD, busybox, test, -e, /tmp/ready], interval: 1s, timeout: 1m, retries: 1, start_period: 5m, start_interval: 1s}
    deploy: {replicas: "${REPLICAS:-2}"}
  db:
    <<: *program
    command: [redis-server, --protected-mode, "no", --save, ""]
    networks: {back: {aliases: [store]}}
    # It declares no port, and checks itself by its name.
    healthcheck: {test: [CMD, redis-cli, -h, db, ping], interval: 1m, timeout: 1m, start_period: 5m, start_interval: 1s}

networks:
  front: {}
  back: {internal: true}
