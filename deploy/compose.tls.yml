# Publishes the API with TLS on all addresses. tls/api.pem holds the certificate, its chain and its key.
services:
  gateway:
    environment:
      GATEWAY_CERTIFICATE: /run/secrets/api.pem
    secrets: [api.pem]
    ports: ["${HOLDFAST_TLS_PORT:-7443}:7443"]

secrets:
  api.pem: { file: tls/api.pem }
