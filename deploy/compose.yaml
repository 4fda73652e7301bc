# Longhaul for development, as a replacement for the Durable Task Scheduler emulator. Use the same connection string:
# Endpoint=http://localhost:8080;TaskHub=default;Authentication=None

name: longhaul

services:
  longhaul:
    image: longhaul:0.6.0
    # If the image does not exist, Compose builds it from this repository.
    build: ..
    # Everyone who reaches these ports can do everything, so only this machine does.
    ports:
      - 127.0.0.1:8080:8080 # SDKs
      - 127.0.0.1:8082:8082 # dashboard
    environment:
      # Task hubs that exist from the start. Others are created on their first use.
      DTS_TASK_HUB_NAMES: default
    volumes:
      - data:/data

volumes:
  data:
