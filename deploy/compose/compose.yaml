# Postgres, one engine and the built-in worker. Run "make image" and ./setup.sh first; see ../README.md.
name: heddle

x-heddle: &heddle
  image: ${HEDDLE_IMAGE:-heddle:local}
  restart: unless-stopped
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  logging: {driver: local} # rotates the log

services:
  postgres:
    image: postgres:18
    restart: unless-stopped
    logging: {driver: local}
    environment:
      POSTGRES_DB: heddle
      POSTGRES_PASSWORD: ${POSTGRES_PASSWORD:?run ./setup.sh first}
    volumes: ["postgres:/var/lib/postgresql"]
    networks: [database]
    shm_size: 256m
    healthcheck:
      # Check over TCP, because a temporary server listens on the Unix socket during initialization.
      test: [CMD, pg_isready, --host=127.0.0.1, --port=5432, --username=postgres]
      interval: 5s
      start_period: 1m
    stop_grace_period: 1m

  engine:
    <<: *heddle
    command: [engine, serve, --discover]
    env_file: [engine.env] # your settings, for one engine or three
    environment:
      HEDDLE_POSTGRES: postgres://postgres@postgres:5432/heddle
      PGPASSWORD: ${POSTGRES_PASSWORD:?run ./setup.sh first}
      HEDDLE_LISTEN: ":7400"
      HEDDLE_DISCOVER_LISTEN: ":7401"
      HEDDLE_TOKENS: /etc/heddle/tokens
      HEDDLE_ALLOW_PLAINTEXT: "true" # traffic stays on this machine
    # Mount the directory, so that the engine still sees the token file after an editor replaces it.
    volumes: [{type: bind, source: ./tokens, target: /etc/heddle, read_only: true, bind: {selinux: z}}]
    # Keep 127.0.0.1, because Docker's published ports bypass the host firewall. For remote access, see ../proxy.
    ports: ["127.0.0.1:7400:7400"]
    networks: [default, database]
    depends_on:
      postgres: {condition: service_healthy}
    healthcheck:
      test: [CMD, engine, ready]
      interval: 5s
      timeout: 10s
      start_period: 5m # for migrations
    stop_grace_period: 30s # an engine shuts down within 23 seconds

  worker:
    <<: *heddle
    command: [worker]
    env_file: [worker.env] # its token, the mail server and other settings
    environment:
      HEDDLE_ENGINE: http://engine:7400
    # init reaps orphaned processes that exec jobs leave behind.
    init: true
    tmpfs: [/tmp]
    depends_on:
      engine: {condition: service_healthy}
    stop_grace_period: 40s # keep this 25 seconds above HEDDLE_STOP_WAIT, which is 15 by default

networks:
  database: {internal: true} # jobs cannot reach Postgres

volumes:
  postgres:
