# Traefik gets the addresses of wiki's containers from Docker.
services:
  traefik:
    image: base
    command: [/usr/local/bin/traefik, --providers.docker.exposedbydefault=false, --entrypoints.web.address=:80,
              --global.checknewversion=false, --global.sendanonymoususage=false]
    volumes: [/usr:/usr:ro, /run/docker.sock:/var/run/docker.sock:ro]
    ports: ["8080:80"]
  wiki:
    image: base
    command: [python3, /app/caller.py]
    volumes: [/usr:/usr:ro, /opt/compose:/app:ro]
    expose: ["8000"]
    stop_signal: SIGINT
    labels: {traefik.enable: "true", traefik.http.routers.wiki.rule: "PathPrefix(`/`)", mesh-node.io/expose: "${HOST:-}"}
