# Three nodes and their backups on one machine: see docs/operations/deployment.md.
# Settings come from a file .env beside this one; each has its default below.
name: althing

x-container: &container
  image: ${IMAGE:-althing:0.8.0}
  init: true
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  logging:
    driver: local

x-client: &client
  ALTHING_URL: althing://althing-1:7400,althing-2:7400,althing-3:7400
  ALTHING_SECRET_FILE: /etc/althing/cluster.secret

x-environment: &environment
  <<: *client
  MEMBERS: 1=althing-1:7400,2=althing-2:7400,3=althing-3:7400

x-node: &node
  <<: *container
  restart: unless-stopped
  # Longer than the 10 s in which a node hands over.
  stop_grace_period: 30s
  # The console needs the token in this file until access control is on.
  # exec: the node takes the place of the shell, and gets the signal.
  entrypoint: [sh, -c]
  command:
    - >-
      file=/var/lib/althing/console.token;
      { test -e $$file || althing access secret $$file >/dev/null; } &&
      read -r ALTHING_CONSOLE_TOKEN <$$file && export ALTHING_CONSOLE_TOKEN &&
      exec althing node --advertise "$$ADDRESS" --members "$$MEMBERS" --listen 0.0.0.0:7400
      --data /var/lib/althing/node --join-file /var/lib/althing/join.token
      --secret-file /etc/althing/cluster.secret --http ${HTTP_HOST:-127.0.0.1}:7500 --http-insecure
  # Compose restarts nothing for its health, but waits for it. So this asks whether the node is ready.
  healthcheck:
    test: [CMD, wget, -q, -Y, "off", -O, /dev/null, "http://127.0.0.1:7500/ready"]
    interval: 5s
    timeout: 5s
    retries: 3
    # Docker cannot extend this while a large store loads. It ends with the first success.
    start_period: 24h
  depends_on:
    secret:
      condition: service_completed_successfully

services:
  # Makes the cluster secret once. It stays in its volume.
  secret:
    <<: *container
    entrypoint: [sh, -c]
    command: [test -s /etc/althing/cluster.secret || althing access secret /etc/althing/cluster.secret]
    healthcheck:
      disable: true
    network_mode: none
    volumes: ["secret:/etc/althing"]

  althing-1:
    <<: *node
    environment:
      <<: *environment
      ADDRESS: althing-1:7400
    ports: ["127.0.0.1:7401:7400", "127.0.0.1:7501:7500"]
    volumes: ["data-1:/var/lib/althing", "secret:/etc/althing:ro"]

  althing-2:
    <<: *node
    environment:
      <<: *environment
      ADDRESS: althing-2:7400
    ports: ["127.0.0.1:7402:7400", "127.0.0.1:7502:7500"]
    volumes: ["data-2:/var/lib/althing", "secret:/etc/althing:ro"]

  althing-3:
    <<: *node
    environment:
      <<: *environment
      ADDRESS: althing-3:7400
    ports: ["127.0.0.1:7403:7400", "127.0.0.1:7503:7500"]
    volumes: ["data-3:/var/lib/althing", "secret:/etc/althing:ro"]

  # One backup at the start, then one after each interval. A failed one is tried again after a minute.
  backup:
    <<: *container
    restart: unless-stopped
    entrypoint: [sh, -c]
    command:
      - >-
        while true; do
        if althing backup /var/backups/althing --all --keep ${BACKUP_KEEP:-28};
        then sleep ${BACKUP_SECONDS:-21600}; else sleep 60; fi;
        done
    environment:
      <<: *client
      ALTHING_TOKEN: ${BACKUP_TOKEN:-}
    healthcheck:
      disable: true
    # scratch holds the keys of a large store while its backup is checked.
    volumes: ["backups:/var/backups/althing", "scratch:/tmp", "secret:/etc/althing:ro"]
    depends_on:
      althing-1:
        condition: service_healthy

volumes:
  secret:
  data-1:
  data-2:
  data-3:
  backups:
  scratch:
