# Stores the facts in one KurrentDB node, without TLS or a login; see docs/how-to/change-the-event-store.md. PostgreSQL keeps all other tables.
# Every user of this computer can reach it, append facts, and so delete clusters, unless you add compose.kurrentdb-login.yml.
x-facts: &facts
  environment:
    HOLDFAST_EVENT_STORE_URL: esdb://172.29.113.13:2113?tls=false

services:
  setup:
    <<: *facts
    depends_on:
      kurrentdb: { condition: service_healthy }
  api: *facts
  worker: *facts
  projector: *facts
  admin: *facts

  kurrentdb:
    image: kurrentplatform/kurrentdb:25.1.3
    restart: unless-stopped
    security_opt: [no-new-privileges:true]
    logging:
      driver: json-file
      options: { max-size: 20m, max-file: "5" }
    environment:
      KURRENTDB_CLUSTER_SIZE: "1"
      KURRENTDB_RUN_PROJECTIONS: None
      KURRENTDB_INSECURE: "true"
      KURRENTDB_DISABLE_LOG_FILE: "true"
      KURRENTDB_TELEMETRY_OPTOUT: "true"
      KURRENTDB_ADVERTISE_HOST_TO_CLIENT_AS: 172.29.113.13
    healthcheck:
      test: [CMD, curl, --fail, --silent, "http://127.0.0.1:2113/health/live"]
      interval: 5s
      timeout: 5s
      start_period: 2m
    volumes: [kurrentdb:/var/lib/kurrentdb]
    networks:
      default: { ipv4_address: 172.29.113.13 }

# A fixed address, because workers in the host's network (compose.docker.yml) cannot resolve the names of services.
networks:
  default:
    ipam:
      config: [{ subnet: 172.29.113.0/24, ip_range: 172.29.113.128/25 }]

volumes:
  kurrentdb:
