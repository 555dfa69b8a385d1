# Three nodes on one machine, to look at a cluster:
#
#	docker build -f deploy/Dockerfile -t pen .
#	docker run --rm pen --genkey > deploy/cluster.key
#	chown 65532 deploy/cluster.key && chmod 600 deploy/cluster.key
#	docker compose -f deploy/compose.yaml up -d
#	docker compose -f deploy/compose.yaml exec pen1 /penctl /run/pen/ctl cluster
#
# The address 10.0.0.10 is in the bridge's network: this machine and containers
# there reach it. For an address that others reach, every node needs a machine of
# its own and `network_mode: host` instead of `networks`, with the peers' own addresses.
# The kernel there needs nf_tables: a container's guard does not outlive it, see
# "Containers" in docs/install.md.
x-pen: &pen
  build:
    context: ..
    dockerfile: deploy/Dockerfile
  image: pen
  restart: unless-stopped
  # Longer than drain_timeout, and than a handover.
  stop_grace_period: 40s
  read_only: true
  # pen is not root. For the address, its announcements and ports below 1024 its file has these
  # three capabilities, which no-new-privileges would take away.
  cap_drop: [ALL]
  cap_add: [NET_ADMIN, NET_RAW, NET_BIND_SERVICE]
  ulimits:
    nofile: 1048576
    memlock: -1

# /run/pen is a volume, which gets its owner from the image. Under Docker a tmpfs would belong to
# root, and podman does not take the option that changes that.
services:
  pen1:
    <<: *pen
    hostname: pen1
    networks: {front: {ipv4_address: 10.0.0.11}}
    volumes: ["./examples/three.conf:/etc/pen/pen.conf:ro", "./cluster.key:/etc/pen/cluster.key:ro", "pen1:/var/lib/pen", "/run/pen"]
  pen2:
    <<: *pen
    hostname: pen2
    networks: {front: {ipv4_address: 10.0.0.12}}
    volumes: ["./examples/three.conf:/etc/pen/pen.conf:ro", "./cluster.key:/etc/pen/cluster.key:ro", "pen2:/var/lib/pen", "/run/pen"]
  pen3:
    <<: *pen
    hostname: pen3
    networks: {front: {ipv4_address: 10.0.0.13}}
    volumes: ["./examples/three.conf:/etc/pen/pen.conf:ro", "./cluster.key:/etc/pen/cluster.key:ro", "pen3:/var/lib/pen", "/run/pen"]

networks:
  front:
    ipam:
      config: [{subnet: 10.0.0.0/24, gateway: 10.0.0.1, ip_range: 10.0.0.128/25}]

volumes: {pen1: {}, pen2: {}, pen3: {}}
