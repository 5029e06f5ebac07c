# Every kind of name that Compose gives, and ports that nothing declares.
x-peer: &peer {extends: {file: peer.yaml, service: peer}}

services:
  client:
    <<: *peer
    links: ["photo_store:linked"]
  photo_store:
    <<: *peer
    environment: {NAME: store, PORTS: "http:8000 greet:5432 http:41000"}
    networks: {default: {aliases: [pictures]}}
  search:
    <<: *peer
    container_name: finder.names_search
    hostname: seeker
    environment: {NAME: search, PORTS: "http:9200", TRANSPARENT: as HAProxy can be}
    expose: ["9200"]
  reader:
    <<: *peer
    environment: {NAME: reader, PORTS: "http:3100"}
    networks: {default: {aliases: [logs]}}
  writer:
    <<: *peer
    environment: {NAME: writer, PORTS: "http:3100 http:7946 udp:7946"}
    networks: {default: {aliases: [logs]}}
  idle:
    <<: *peer
    expose: ["8000"]
    user: "1000:1000"
    read_only: true
    cap_drop: [ALL]
