# Three nodes on one machine, to try huffleraft. In the unpacked archive, as root:
#   (umask 077; set -C; head -c 32 /dev/urandom | base64 > token)
#   mkdir -p -m 0 node1/kv node2/kv node3/kv
#   docker compose up --detach
# The three mounts then appear in those directories.

x-node: &node
  image: huffleraft
  pull_policy: never
  environment:
    HUFFLERAFT_JOIN: node1:8740,node2:8740,node3:8740
    HUFFLERAFT_BOOTSTRAP_EXPECT: "3"
    HUFFLERAFT_CLUSTER_TOKEN_FILE: /run/secrets/token
  secrets: [token]
  # The daemon mounts, and inspects its callers on the host.
  devices: [/dev/fuse]
  cap_add: [SYS_ADMIN, SYS_PTRACE]
  security_opt: ["apparmor=unconfined"]
  pid: host
  restart: unless-stopped
  stop_grace_period: 30s

services:
  node1:
    <<: *node
    # Only here, because Compose can refuse to build one tag several times.
    build: {context: ., dockerfile: Containerfile}
    hostname: node1
    volumes: ["data1:/var/lib/huffleraft", "./node1:/mnt:rshared"]
  node2:
    <<: *node
    depends_on: [node1]
    hostname: node2
    volumes: ["data2:/var/lib/huffleraft", "./node2:/mnt:rshared"]
  node3:
    <<: *node
    depends_on: [node1]
    hostname: node3
    volumes: ["data3:/var/lib/huffleraft", "./node3:/mnt:rshared"]

volumes:
  data1:
  data2:
  data3:

secrets:
  token:
    file: ./token
