# Fixed addresses, IPv6, servers that speak first, and services that are named like hosts of the site.
x-peer: &peer {extends: {file: peer.yaml, service: peer}}

services:
  mailbox:
    <<: *peer
    environment: {NAME: mailbox, PORTS: "greet:143 greet:24"}
    ports: ["143:143"]
    networks: {default: {ipv4_address: 203.0.113.90, ipv6_address: "2001:db8:1::90", aliases: [imap]}}
  mq:
    <<: *peer
    environment: {NAME: relay, PORTS: "greet:25"}
    extra_hosts: ["host.docker.internal:host-gateway"]
    networks: {default: {ipv4_address: 203.0.113.91}}
  db:
    <<: *peer
    environment: {NAME: db, PORTS: "greet:5432"}

networks:
  default:
    enable_ipv6: true
    ipam: {config: [{subnet: 203.0.113.64/27}, {subnet: "2001:db8:1::/64"}]}
