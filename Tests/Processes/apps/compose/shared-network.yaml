x-program: &program
  image: base
  volumes: [/usr:/usr:ro]
  stop_signal: SIGKILL

services:
  vpn:
    <<: *program
    command: [sleep, infinity]
    expose: ["8000"]
  player:
    <<: *program
    command: [python3, -m, http.server, --protocol, HTTP/1.1, "8000"]
    network_mode: service:vpn
