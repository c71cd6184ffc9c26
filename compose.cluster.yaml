# Three nodes that form a cluster by themselves, on the ports 8081, 8082 and 8083 of this machine:
#   docker compose -f compose.cluster.yaml up -d
#   docker compose -f compose.cluster.yaml exec a heliograph cluster status
# They survive the loss of a container, but not of the machine. docs/operators/cluster.md spreads them over several.
# Behind a proxy on this machine, write PUBLIC_URL=https://photos.example.org into the file .env.
# EXTRAS=[video,jxl] in .env adds videos and JPEG XL.
name: heliograph-cluster

x-image: &image
  build:
    context: .
    args:
      EXTRAS: ${EXTRAS:-}
  logging: # Docker's default keeps all lines forever.
    driver: json-file
    options: {max-size: 20m, max-file: "5"}

x-settings: &settings # Any setting can be added as HELIOGRAPH_SECTION_KEY.
  HELIOGRAPH_HTTP_PUBLIC_URL: ${PUBLIC_URL:-}
  # A proxy on this machine arrives from the gateway of the network below.
  HELIOGRAPH_HTTP_TRUSTED_PROXIES: ${TRUSTED_PROXIES:-${PUBLIC_URL:+${NETWORK:-10.87.213}.1}}
  HELIOGRAPH_HTTP_READY_DELAY_S: ${READY_DELAY_S:-0} # twice the interval at which the proxy checks /readyz

x-node: &node
  <<: *image
  restart: unless-stopped
  ulimits:
    nofile: 65536
  stop_grace_period: 60s
  healthcheck:
    test: [CMD, python, -c, "import urllib.request; urllib.request.urlopen('http://127.0.0.1:8001/readyz', timeout=2)"]
    interval: 10s
    timeout: 3s
    start_period: 120s

x-joining: &joining
  <<: *node
  depends_on:
    invite:
      condition: service_completed_successfully
  entrypoint:
    - sh
    - -ec
    - |
      if [ -e /data/cluster.json ]; then exec heliograph node run; fi
      exec heliograph node run --join-file /invitations/$$0

services:
  a:
    <<: *node
    environment:
      <<: *settings
      HELIOGRAPH_CLUSTER_ADVERTISE: a:8002
    ports: ["127.0.0.1:8081:8000"]
    volumes: ["data-a:/data", "backups:/backups"]

  # Creates the cluster, and a token for each other node. Later it ends at once, because `a` alone has no majority.
  invite:
    <<: *image
    network_mode: service:a
    depends_on: [a]
    healthcheck:
      disable: true
    volumes: ["data-a:/data", "invitations:/invitations"]
    entrypoint:
      - sh
      - -ec
      - |
        umask 077
        invite() {
          [ -e /data/cluster.json ] || heliograph cluster init || return
          heliograph cluster invite > /invitations/new && mv /invitations/new /invitations/$$1
        }
        for node in b c; do
          tries=0
          until [ -s /invitations/$$node ] || invite $$node; do
            tries=$$((tries + 1))
            [ $$tries -lt 60 ]
            sleep 1
          done
        done

  b:
    <<: *joining
    command: [b]
    environment:
      <<: *settings
      HELIOGRAPH_CLUSTER_ADVERTISE: b:8002
    ports: ["127.0.0.1:8082:8000"]
    volumes: ["data-b:/data", "backups:/backups", "invitations:/invitations:ro"]

  c:
    <<: *joining
    command: [c]
    environment:
      <<: *settings
      HELIOGRAPH_CLUSTER_ADVERTISE: c:8002
    ports: ["127.0.0.1:8083:8000"]
    volumes: ["data-c:/data", "backups:/backups", "invitations:/invitations:ro"]

networks:
  default: # Its addresses are fixed, so that the nodes can trust the gateway alone. NETWORK in .env chooses others.
    ipam:
      config:
        - subnet: ${NETWORK:-10.87.213}.0/24
          gateway: ${NETWORK:-10.87.213}.1

volumes:
  data-a:
  data-b:
  data-c:
  backups:
  invitations:
