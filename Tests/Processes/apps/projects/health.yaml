# Health checks that say little about their servers.
x-peer: &peer {extends: {file: peer.yaml, service: peer}}

services:
  client: *peer
  sick:
    <<: *peer
    environment: {NAME: sick, PORTS: "http:8000"}
    expose: ["8000"]
    healthcheck: {test: [CMD, missing-tool], interval: 2s, retries: 1}
  unchecked:
    <<: *peer
    environment: {NAME: unchecked, PORTS: "http:8000"}
    expose: ["8000"]
    healthcheck: {test: [CMD, "true"], interval: 1h}
  cache:
    <<: *peer
    environment: {NAME: cache, PORTS: "http:8000"}
    expose: ["8000"]
    healthcheck: {test: [CMD, test, -e, /dev/shm/listening], interval: 1h, start_period: 5m, start_interval: 1s}
