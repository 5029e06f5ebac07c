# What the services of all projects extend. The image has only the folders and links that lead to the host's /usr.
services:
  peer:
    image: base
    volumes: [/usr:/usr:ro, /opt/projects:/app:ro]
    command: [python3, /app/peer.py, serve]
