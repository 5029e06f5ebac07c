# An application with a second port, a client, and Traefik, which gets the application's addresses from Docker.
x-peer: &peer {extends: {file: peer.yaml, service: peer}}

services:
  client: *peer
  app:
    <<: *peer
    environment: {NAME: app, PORTS: "http:8000 http:9090", VERSION: "${VERSION:-v1}"}
    expose: ["8000"]
    labels: {traefik.enable: "true", traefik.http.routers.app.rule: "PathPrefix(`/`)"}
    healthcheck: {test: [CMD, test, -e, /dev/shm/listening], interval: 1m, start_period: 5m, start_interval: 1s}
    networks: {default: {aliases: [backend]}}
  traefik:
    image: base
    command: [/usr/local/bin/traefik, --providers.docker.exposedbydefault=false, --entrypoints.web.address=:80,
              --global.checknewversion=false, --global.sendanonymoususage=false]
    volumes: [/usr:/usr:ro, /run/docker.sock:/var/run/docker.sock:ro]
    stop_signal: SIGKILL
    expose: ["80"]
    profiles: [edge]
