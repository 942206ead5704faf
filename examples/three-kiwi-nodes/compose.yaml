# Three nodes, each a Kiwi and its sidecar, on one machine. Set the two images, the secret and the password, in the
# environment or in a file named .env beside this one; `head -c 24 /dev/urandom | base64` makes good ones:
#   KIWI_IMAGE=...        an image with /usr/local/bin/kiwi and bash
#   RAFT_PROXY_IMAGE=...  an image with /usr/local/bin/raft-proxy
#   CLUSTER_SECRET=...    16 characters or more
#   CLIENT_PASSWORD=...   what clients AUTH with: to a container they come from another machine, and without a password
#                         only its own is served (protected mode)
# Clients: 127.0.0.1:6401, 6402, 6403.
name: three-kiwi-nodes

x-kiwi: &kiwi
  image: ${KIWI_IMAGE:?set KIWI_IMAGE to an image with a Kiwi}
  entrypoint: ["/usr/local/bin/kiwi", "--config", "/etc/kiwi.conf"]
  configs: [{ source: kiwi, target: /etc/kiwi.conf }]
  restart: unless-stopped
  stop_signal: SIGINT
  ulimits: { nofile: 65536 }
  healthcheck:
    test: ["CMD", "bash", "-c", "exec 3<>/dev/tcp/127.0.0.1/7379 && printf 'PING\r\n' >&3 && head -c 5 <&3 | grep -q PONG"]
    interval: 5s
    timeout: 3s
    start_period: 30s

x-proxy: &proxy
  image: ${RAFT_PROXY_IMAGE:?set RAFT_PROXY_IMAGE to an image with raft-proxy}
  entrypoint: ["/usr/local/bin/raft-proxy", "serve"]
  restart: unless-stopped
  stop_grace_period: 30s
  ulimits: { nofile: 65536 }
  # Healthy while some node leads. It finds the password in the environment.
  healthcheck:
    test: ["CMD", "/usr/local/bin/raft-proxy", "status", "--addr", "127.0.0.1:6400"]
    interval: 5s
    timeout: 3s
    start_period: 30s

x-settings: &settings
  RAFT_PROXY_NODE_DATA_DIR: /var/lib/raft-proxy
  RAFT_PROXY_LISTEN_RESP: 0.0.0.0:6400
  RAFT_PROXY_LISTEN_RAFT: 0.0.0.0:16400
  RAFT_PROXY_LISTEN_PASSWORD: ${CLIENT_PASSWORD:?set CLIENT_PASSWORD to what clients AUTH with}
  RAFT_PROXY_LISTEN_FAILURE_REPLIES: retryable
  RAFT_PROXY_CLUSTER_SECRET: ${CLUSTER_SECRET:?set CLUSTER_SECRET to 16 characters or more}
  RAFT_PROXY_CLUSTER_MEMBERS: 1=proxy1:16400,2=proxy2:16400,3=proxy3:16400
  RAFT_PROXY_STORAGE_KIND: kiwi

services:
  kiwi1: { <<: *kiwi, networks: [node1], volumes: ["kiwi1:/var/lib/kiwi"] }
  kiwi2: { <<: *kiwi, networks: [node2], volumes: ["kiwi2:/var/lib/kiwi"] }
  kiwi3: { <<: *kiwi, networks: [node3], volumes: ["kiwi3:/var/lib/kiwi"] }
  proxy1:
    <<: *proxy
    networks: [cluster, node1]
    ports: ["127.0.0.1:6401:6400"]
    volumes: ["proxy1:/var/lib/raft-proxy"]
    environment:
      <<: *settings
      RAFT_PROXY_NODE_ID: "1"
      RAFT_PROXY_STORAGE_ADDRESS: kiwi1:7379
      RAFT_PROXY_ADVERTISE_RESP: 127.0.0.1:6401
      RAFT_PROXY_ADVERTISE_RAFT: proxy1:16400
  proxy2:
    <<: *proxy
    networks: [cluster, node2]
    ports: ["127.0.0.1:6402:6400"]
    volumes: ["proxy2:/var/lib/raft-proxy"]
    environment:
      <<: *settings
      RAFT_PROXY_NODE_ID: "2"
      RAFT_PROXY_STORAGE_ADDRESS: kiwi2:7379
      RAFT_PROXY_ADVERTISE_RESP: 127.0.0.1:6402
      RAFT_PROXY_ADVERTISE_RAFT: proxy2:16400
  proxy3:
    <<: *proxy
    networks: [cluster, node3]
    ports: ["127.0.0.1:6403:6400"]
    volumes: ["proxy3:/var/lib/raft-proxy"]
    environment:
      <<: *settings
      RAFT_PROXY_NODE_ID: "3"
      RAFT_PROXY_STORAGE_ADDRESS: kiwi3:7379
      RAFT_PROXY_ADVERTISE_RESP: 127.0.0.1:6403
      RAFT_PROXY_ADVERTISE_RAFT: proxy3:16400

# A Kiwi is reached by its own sidecar alone.
networks:
  cluster:
  node1: { internal: true }
  node2: { internal: true }
  node3: { internal: true }

volumes: { kiwi1: , kiwi2: , kiwi3: , proxy1: , proxy2: , proxy3: }

configs:
  kiwi:
    content: |
      binding 0.0.0.0
      port 7379
      data-dir /var/lib/kiwi/db
      log-dir /var/lib/kiwi/logs
      db-instance-num 3
