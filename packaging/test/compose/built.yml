# Overrides docker-compose.yml: the image is built already, and its real base images cannot be pulled.
services:
  kafka-1:
    build: !reset null
    pull_policy: never
