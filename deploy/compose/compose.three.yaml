# Postgres, three engines and the built-in worker. Uses the same settings and database as compose.yaml.
# To use this file, add the line COMPOSE_FILE=compose.three.yaml to .env.
name: heddle

services:
  postgres:
    extends: {file: compose.yaml, service: postgres}

  engine:
    extends: {file: compose.yaml, service: engine}

  engine-2:
    extends: {file: compose.yaml, service: engine}
    ports: !override ["127.0.0.1:7402:7400"]

  engine-3:
    extends: {file: compose.yaml, service: engine}
    ports: !override ["127.0.0.1:7403:7400"]

  worker:
    extends: {file: compose.yaml, service: worker}
    environment:
      HEDDLE_ENGINE: http://engine:7400,http://engine-2:7400,http://engine-3:7400
    depends_on:
      engine-2: {condition: service_healthy}
      engine-3: {condition: service_healthy}

networks:
  database: {internal: true}

volumes:
  postgres:
