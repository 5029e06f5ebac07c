# A service for one-off containers, and two containers that share no network.
x-peer: &peer {extends: {file: peer.yaml, service: peer}}

services:
  db:
    <<: *peer
    environment: {NAME: db, PORTS: "greet:5432"}
  console:
    <<: *peer
    environment: {NAME: console, PORTS: "http:8000"}
    ports: ["8090:8000"]
    profiles: [by-hand]
  apart:
    <<: *peer
    environment: {NAME: apart, PORTS: "http:8000"}
    networks: [own]

networks:
  own: {}
