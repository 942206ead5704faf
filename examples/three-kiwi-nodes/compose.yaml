# Three nodes, each a Kiwi and its sidecar, on one machine. Set the two images, the secret and the passwords, in the
# environment or in a file named .env beside this one; `head -c 24 /dev/urandom | base64` generates the last three:
#   KIWI_IMAGE=...        an image with /usr/local/bin/kiwi, grep and sleep
#   RAFT_PROXY_IMAGE=...  the image that `make dist` builds, or another with raft-proxy on its PATH
#   CLUSTER_SECRET=...    16 characters or more
#   CLIENT_PASSWORD=...   required, because every client of a container is remote
#   KIWI_PASSWORD=...     only for the sidecars, so that no client writes to a Kiwi directly
# Clients: 127.0.0.1:6401, 6402, 6403.
name: three-kiwi-nodes

# Holds the network of a Kiwi and its sidecar, as a pod does. They share a loopback, and either can restart alone.
x-node: &node
  image: ${KIWI_IMAGE:?set KIWI_IMAGE to an image with a Kiwi}
  entrypoint: ["sleep", "infinity"]
  init: true
  restart: unless-stopped

x-kiwi: &kiwi
  image: ${KIWI_IMAGE}
  entrypoint: ["/usr/local/bin/kiwi", "--config", "/etc/kiwi.conf"]
  configs: [{ source: kiwi, target: /etc/kiwi.conf }]
  restart: unless-stopped
  stop_signal: SIGINT
  ulimits: { nofile: 65536 }
  # Looks for the listener on port 7379. A connection would count as a direct client.
  healthcheck:
    test: ["CMD", "grep", "-q", ":1CD3 00000000:0000 0A", "/proc/net/tcp"]
    interval: 5s
    timeout: 3s
    start_period: 30s

x-proxy: &proxy
  image: ${RAFT_PROXY_IMAGE:?set RAFT_PROXY_IMAGE to an image with raft-proxy}
  entrypoint: ["raft-proxy", "serve"]
  restart: unless-stopped
  stop_grace_period: 30s
  ulimits: { nofile: 65536 }
  # Healthy while some node leads. It finds the password in the environment.
  healthcheck:
    test: ["CMD", "raft-proxy", "status", "--addr", "127.0.0.1:6400"]
    interval: 5s
    timeout: 3s
    start_period: 30s

x-settings: &settings
  RAFT_PROXY_NODE_DATA_DIR: /var/lib/raft-proxy
  RAFT_PROXY_LISTEN_RESP: 0.0.0.0:6400
  RAFT_PROXY_LISTEN_RAFT: 0.0.0.0:16400
  RAFT_PROXY_LISTEN_PASSWORD: ${CLIENT_PASSWORD:?set CLIENT_PASSWORD to what clients AUTH with}
  RAFT_PROXY_CLUSTER_SECRET: ${CLUSTER_SECRET:?set CLUSTER_SECRET to 16 characters or more}
  RAFT_PROXY_CLUSTER_JOIN: proxy1:16400,proxy2:16400,proxy3:16400
  RAFT_PROXY_CLUSTER_SIZE: "3"
  RAFT_PROXY_STORAGE_KIND: kiwi
  RAFT_PROXY_STORAGE_ADDRESS: 127.0.0.1:7379
  RAFT_PROXY_STORAGE_PASSWORD: ${KIWI_PASSWORD:?set KIWI_PASSWORD to a password for the Kiwis}

# A sidecar depends on its Kiwi, so that it stops first and can still flush.
services:
  node1: { <<: *node, networks: { cluster: { aliases: [proxy1] } }, ports: ["127.0.0.1:6401:6400"] }
  kiwi1: { <<: *kiwi, network_mode: "service:node1", volumes: ["kiwi1:/var/lib/kiwi"] }
  proxy1:
    <<: *proxy
    network_mode: service:node1
    depends_on: [kiwi1]
    volumes: ["proxy1:/var/lib/raft-proxy"]
    environment: { <<: *settings, RAFT_PROXY_ADVERTISE_RESP: "127.0.0.1:6401" }

  node2: { <<: *node, networks: { cluster: { aliases: [proxy2] } }, ports: ["127.0.0.1:6402:6400"] }
  kiwi2: { <<: *kiwi, network_mode: "service:node2", volumes: ["kiwi2:/var/lib/kiwi"] }
  proxy2:
    <<: *proxy
    network_mode: service:node2
    depends_on: [kiwi2]
    volumes: ["proxy2:/var/lib/raft-proxy"]
    environment: { <<: *settings, RAFT_PROXY_ADVERTISE_RESP: "127.0.0.1:6402" }

  node3: { <<: *node, networks: { cluster: { aliases: [proxy3] } }, ports: ["127.0.0.1:6403:6400"] }
  kiwi3: { <<: *kiwi, network_mode: "service:node3", volumes: ["kiwi3:/var/lib/kiwi"] }
  proxy3:
    <<: *proxy
    network_mode: service:node3
    depends_on: [kiwi3]
    volumes: ["proxy3:/var/lib/raft-proxy"]
    environment: { <<: *settings, RAFT_PROXY_ADVERTISE_RESP: "127.0.0.1:6403" }

networks:
  cluster:

volumes: { kiwi1: , kiwi2: , kiwi3: , proxy1: , proxy2: , proxy3: }

configs:
  kiwi:
    content: |
      binding 127.0.0.1
      port 7379
      requirepass ${KIWI_PASSWORD}
      data-dir /var/lib/kiwi/db
      log-dir /var/lib/kiwi/logs
      db-instance-num 3
