# Names that differ only after their first 63 characters, or only by an underscore.
x-peer: &peer {extends: {file: peer.yaml, service: peer}}

services:
  client: *peer
  consumer-of-the-subscriptions-to-all-generic-metrics-of-sets:
    <<: *peer
    environment: {NAME: sets, PORTS: "http:1218"}
    expose: ["1218"]
    deploy: {replicas: 2}
  consumer-of-the-subscriptions-to-all-generic-metrics-of-sums:
    <<: *peer
    environment: {NAME: sums, PORTS: "http:1218"}
    expose: ["1218"]
  clean_up:
    <<: *peer
    environment: {NAME: underscore, PORTS: "http:8000"}
  clean-up:
    <<: *peer
    environment: {NAME: hyphen, PORTS: "http:8000"}
