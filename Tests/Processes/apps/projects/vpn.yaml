# A container whose firewall lets out only the calls to its neighbours and to one server, and a guest in its network.
x-peer: &peer {extends: {file: peer.yaml, service: peer}}

services:
  tunnel:
    <<: *peer
    command: [sh, -e, /app/kill-switch.sh]
    cap_add: [NET_ADMIN]
    environment: {NAME: tunnel, PORTS: "http:8000"}
    expose: ["8000"]
  guest:
    <<: *peer
    network_mode: service:tunnel
    environment: {NAME: guest, PORTS: "http:9091"}
  library:
    <<: *peer
    environment: {NAME: library, PORTS: "http:8989"}
    networks: {default: {ipv4_address: 203.0.113.140}}

networks:
  default: {ipam: {config: [{subnet: 203.0.113.128/28}]}}
