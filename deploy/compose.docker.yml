# Allows clusters in this computer's Docker. Access to Docker's socket is equivalent to root access to the computer.
# See services/README.md.
x-socket: &socket
  group_add: ["${DOCKER_GID:?put the group of Docker's socket into the file .env as docs/how-to/run-in-production.md says}"]
  volumes: ["${DOCKER_SOCKET:-/var/run/docker.sock}:/var/run/docker.sock"]

# Docker isolates its networks from each other, and each cluster has its own. Only the host's network reaches them all.
x-on-host: &on-host
  <<: *socket
  network_mode: host
  environment:
    HOLDFAST_DATABASE_URL: postgresql://holdfast:${HOLDFAST_DATABASE_PASSWORD}@127.0.0.1:${HOLDFAST_EVENT_STORE_PORT:-7403}/holdfast
    HOLDFAST_API_URL: http://127.0.0.1:${HOLDFAST_API_PORT:-7400}
    HOLDFAST_MONITORING_ADDRESS: ${HOLDFAST_MONITORING_ADDRESS:-127.0.0.1:7410}
    TEMPORAL_ADDRESS: 127.0.0.1:${HOLDFAST_TEMPORAL_PORT:-7401}

services:
  # It asks the machines' image which versions it offers.
  api:
    <<: *socket
    environment:
      HOLDFAST_PROVIDERS: ${HOLDFAST_PROVIDERS:-docker,ssh}
  worker:
    <<: *on-host
    command: [container, worker, --shared-network]
  admin: *on-host
  postgresql:
    ports: ["127.0.0.1:${HOLDFAST_EVENT_STORE_PORT:-7403}:5432"]
  temporal:
    ports: ["127.0.0.1:${HOLDFAST_TEMPORAL_PORT:-7401}:7233"]
