# Three nodes with TLS on one machine (docs/install.md#in-containers). The first start, in this directory:
#
#     docker compose run --rm setup
#     docker compose up --detach --wait
#     docker compose exec node1 tenure init
#     docker compose exec --env TENURE_TOKEN=TOKEN node1 tenure user add backup --role backup
name: tenure

x-container: &container
  image: ${TENURE_IMAGE:-tenure:local}
  # A registry could have another program under this name.
  pull_policy: never
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]

x-node: &node
  <<: *container
  init: true
  restart: unless-stopped
  # A planned stop takes at most 25 s.
  stop_grace_period: 30s
  ulimits:
    nofile: 65536
  # For `docker compose exec node1 tenure …`.
  environment:
    TENURE_ENDPOINTS: node1:7101,node2:7101,node3:7101
    TENURE_TLS_AUTHORITY: /etc/tenure/secrets/authority.crt

services:
  node1:
    <<: *node
    ports:
      - 127.0.0.1:7101:7101
      - 127.0.0.1:7179:6379
      - 127.0.0.1:7180:7180
    volumes:
      - ./node1.toml:/etc/tenure/node.toml:ro
      - secrets1:/etc/tenure/secrets:ro
      - data1:/var/lib/tenure

  node2:
    <<: *node
    ports:
      - 127.0.0.1:7201:7101
      - 127.0.0.1:7279:6379
      - 127.0.0.1:7280:7180
    volumes:
      - ./node2.toml:/etc/tenure/node.toml:ro
      - secrets2:/etc/tenure/secrets:ro
      - data2:/var/lib/tenure

  node3:
    <<: *node
    ports:
      - 127.0.0.1:7301:7101
      - 127.0.0.1:7379:6379
      - 127.0.0.1:7380:7180
    volumes:
      - ./node3.toml:/etc/tenure/node.toml:ro
      - secrets3:/etc/tenure/secrets:ro
      - data3:/var/lib/tenure

  # Makes a backup every hour. Copy its volume to another machine.
  backup:
    <<: *container
    init: true
    restart: unless-stopped
    entrypoint: [sh, -c, "while :; do tenure backup run --if-older-than 1h; sleep 60; done"]
    healthcheck:
      disable: true
    environment:
      TENURE_ENDPOINTS: node1:7101,node2:7101,node3:7101
      TENURE_TLS_AUTHORITY: /etc/tenure/secrets/authority.crt
      TENURE_TLS_CERTIFICATE: /etc/tenure/secrets/backup.crt
      TENURE_TLS_KEY: /etc/tenure/secrets/backup.key
      TENURE_BACKUP_DIR: /var/lib/tenure/backups
      TENURE_BACKUP_KEEP_DAYS: "35"
    volumes:
      - backup-secrets:/etc/tenure/secrets:ro
      - backups:/var/lib/tenure

  # Creates the CA and the Redis password once. Each run issues new certificates.
  setup:
    <<: *container
    profiles: [setup]
    network_mode: none
    # New volumes belong to root. The nodes read the files through their group.
    user: "0:10001"
    entrypoint: [sh, /setup/setup.sh]
    volumes:
      - .:/setup:ro
      - authority:/authority
      - secrets1:/secrets/node1
      - secrets2:/secrets/node2
      - secrets3:/secrets/node3
      - backup-secrets:/secrets/backup

volumes:
  authority:
  secrets1:
  secrets2:
  secrets3:
  data1:
  data2:
  data3:
  backup-secrets:
  backups:
