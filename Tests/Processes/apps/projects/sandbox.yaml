# A sandbox on an internal network, whose only way out is a forward proxy.
x-peer: &peer {extends: {file: peer.yaml, service: peer}}

services:
  jail:
    <<: *peer
    environment: {NAME: jail, PORTS: "http:8194"}
    networks: [inner]
  api:
    <<: *peer
    environment: {NAME: api, PORTS: "http:5001"}
    networks: {default: {}, inner: {aliases: [cache.shop.test]}}
  job_runner:
    <<: *peer
    environment: {NAME: runner, PORTS: "http:5002"}
    networks: {default: {aliases: [jobs]}}
  gate: &gate
    <<: *peer
    command:
      - sh
      - -ec
      - |
        tinyproxy -d -c /app/tinyproxy.conf &
        until busybox netstat -ltn | grep -q :3128; do sleep 0.1; done
        exec python3 /app/peer.py serve
    expose: ["3128"]
    networks: [default, inner]
  way_out: *gate

networks:
  inner: {internal: true}
