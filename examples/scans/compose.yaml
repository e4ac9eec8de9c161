# Three equal copies of scans, which keep all their state in PostgreSQL. Make the two secrets once, then start:
#
#   printf 'TANDEM_SECRET=%s\nDATABASE_PASSWORD=%s\n' $(openssl rand -hex 32) $(openssl rand -hex 16) > .env
#   docker compose up
#
# The web page is at the ports 8080 to 8082 of 127.0.0.1.
name: scans

services:
  scans:
    build: {context: ../.., dockerfile: examples/scans/Dockerfile}
    deploy: {replicas: 3}
    environment:
      TANDEM_SECRET: ${TANDEM_SECRET:?make one with openssl rand -hex 32}
      TANDEM_DATABASE: postgres://scans:${DATABASE_PASSWORD}@database/scans?sslmode=disable
    read_only: true
    ports: ["127.0.0.1:8080-8082:8080"]
    restart: unless-stopped
    stop_grace_period: 50s # The drain grace, plus 20 seconds.
    depends_on: [database] # So that it stops last. The copies wait for it by themselves.

  database:
    image: postgres:17
    environment:
      POSTGRES_USER: scans
      POSTGRES_PASSWORD: ${DATABASE_PASSWORD:?make one with openssl rand -hex 16}
    volumes: ["database:/var/lib/postgresql/data"]
    restart: unless-stopped

volumes:
  database:
