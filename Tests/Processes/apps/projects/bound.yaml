# Servers on two networks that listen on one of them. As text, the address of the second network sorts first.
x-peer: &peer {extends: {file: peer.yaml, service: peer}}

services:
  left:
    <<: *peer
    environment: {NAME: left, PORTS: "http:8000@left-inside"}
    networks: {west: {aliases: [left-inside]}, east: {}}
  right:
    <<: *peer
    environment: {NAME: right, PORTS: "http:8000@right-inside"}
    networks: {west: {}, east: {aliases: [right-inside]}}
  westerner:
    <<: *peer
    networks: [west]
  easterner:
    <<: *peer
    networks: [east]

networks:
  west: {ipam: {config: [{subnet: 203.0.113.48/28}]}}
  east: {ipam: {config: [{subnet: 203.0.113.112/28}]}}
