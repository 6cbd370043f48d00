# Replaces the images that cannot be pulled, and nothing else.
services:
  setup:
    build:
      args: { BASE_IMAGE: holdfast-stand-in:node }
      # A Docker that a test starts has no default bridge.
      network: host
  postgresql: { image: "holdfast-stand-in:postgres" }
  temporal-postgresql: { image: "holdfast-stand-in:postgres" }
  temporal-schema: { image: "holdfast-stand-in:temporal" }
  temporal: { image: "holdfast-stand-in:temporal" }
  temporal-namespace: { image: "holdfast-stand-in:temporal" }
