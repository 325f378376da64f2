# A store with one node, for development:
#
#   docker compose --file node/compose.yaml up --wait
#
# Connections are neither encrypted nor authenticated, so the ports are published only on this machine.
name: reckon
services:
  store:
    image: reckon.dev/node:0.3.0
    build:
      context: ..
      dockerfile: node/Dockerfile
    command: dev
    ports:
      - 127.0.0.1:7430:7430 # clients
      - 127.0.0.1:7432:7432 # the console, metrics and probes
    volumes:
      - data:/data
    healthcheck:
      test: [CMD, /reckon, has-events]
      interval: 5s
volumes:
  data:
