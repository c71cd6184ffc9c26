# One node. `docker compose up -d` serves http://127.0.0.1:8000. For a public site with HTTPS, write DOMAIN=photos.example.org
# into the file .env, and AGREE_TERMS=true once you have read the terms that `docker compose logs` names.
# `docker compose exec node heliograph site show` prints the first admin's link.
# EXTRAS=[video,jxl] in .env adds videos and JPEG XL. IPV6=false is for Docker before 27, and for machines without IPv6.
name: heliograph

services:
  node:
    build:
      context: .
      args:
        EXTRAS: ${EXTRAS:-}
    restart: unless-stopped
    environment: # Any setting can be added as HELIOGRAPH_SECTION_KEY.
      HELIOGRAPH_HTTP_HOST: "" # all addresses, of IPv4 and IPv6
      HELIOGRAPH_ACME_DOMAIN: ${DOMAIN:-}
      HELIOGRAPH_ACME_AGREE_TERMS: ${AGREE_TERMS:-false}
    ports:
      - "80:80"
      - "443:443"
      - "127.0.0.1:8000:8000"
    volumes:
      - data:/data
      - backups:/backups
    sysctls: # The node is not root.
      net.ipv4.ip_unprivileged_port_start: 0
    ulimits:
      nofile: 65536
    stop_grace_period: 60s
    logging: # Docker's default keeps all lines forever.
      driver: json-file
      options: {max-size: 20m, max-file: "5"}
    healthcheck:
      test: [CMD, python, -c, "import urllib.request; urllib.request.urlopen('http://127.0.0.1:8001/readyz', timeout=2)"]
      interval: 10s
      timeout: 3s
      start_period: 60s

networks:
  default: # Without IPv6 here, Docker relays all IPv6 visitors from one address, and they share their rate limits.
    enable_ipv6: ${IPV6:-true}

volumes:
  data:
  backups:
