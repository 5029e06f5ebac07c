x-program: &program
  image: base
  volumes: [/usr:/usr:ro, /opt/matrix:/opt/matrix:ro]
  command: [python3, /opt/matrix/cell.py, serve, "0.0.0.0:7000", "0.0.0.0:7003"]
  stop_signal: SIGKILL

services:
  front: {<<: *program, networks: [front]}
  back: {<<: *program, networks: [front, back]}
  db: {<<: *program, networks: [back]}

networks:
  front: {}
  back: {internal: true}
