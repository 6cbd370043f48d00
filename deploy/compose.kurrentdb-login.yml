# Gives the node of compose.kurrentdb.yml TLS and a password. List it after that file; see docs/how-to/change-the-event-store.md.
x-facts: &facts
  environment:
    HOLDFAST_EVENT_STORE_URL: esdb://admin:${KURRENTDB_PASSWORD:?put it into the file .env}@172.29.113.13:2113?tlsCAFile=/run/secrets/kurrentdb-ca.crt
  secrets: [kurrentdb-ca.crt]

services:
  setup: *facts
  api: *facts
  worker: *facts
  projector: *facts
  admin: *facts

  kurrentdb:
    environment:
      KURRENTDB_INSECURE: "false"
      # KurrentDB reads both only at its first start with TLS, when it creates these users.
      KURRENTDB_DEFAULT_ADMIN_PASSWORD: ${KURRENTDB_PASSWORD}
      KURRENTDB_DEFAULT_OPS_PASSWORD: ${KURRENTDB_PASSWORD}
      KURRENTDB_CERTIFICATE_FILE: /run/secrets/kurrentdb.crt
      KURRENTDB_CERTIFICATE_PRIVATE_KEY_FILE: /run/secrets/kurrentdb.key
      KURRENTDB_TRUSTED_ROOT_CERTIFICATES_PATH: /run/secrets/roots
    secrets:
      - kurrentdb.crt
      - kurrentdb.key
      - { source: kurrentdb-ca.crt, target: /run/secrets/roots/ca.crt }
    healthcheck:
      test: [CMD, curl, --fail, --silent, --cacert, /run/secrets/roots/ca.crt, "https://127.0.0.1:2113/health/live"]

secrets:
  kurrentdb-ca.crt: { file: tls/kurrentdb-ca.crt }
  kurrentdb.crt: { file: tls/kurrentdb.crt }
  kurrentdb.key: { file: tls/kurrentdb.key }
