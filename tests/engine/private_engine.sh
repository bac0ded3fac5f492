#!/bin/bash
# private_engine.sh docker|podman COMMAND...: runs a command beside a container engine of its own.
#
# The engine has its own network, mounts, processes and data, and a registry on its loopback (127.0.0.1:5000).
# The command stays outside and gets only the engine's socket, in DOCKER_HOST.  Everything ends with it.
# The engine cannot see the files in the folder POLYARCH_TEST_UNSHARED, as if it were in a virtual machine.
# Needs root, and Debian's docker.io or podman, docker-registry, iptables and iproute2.
set -eu
PATH=$PATH:/usr/sbin:/sbin

if [ "$1" = inside ]; then
    kind=$2 folder=$3 group=/$(basename "$3")
    ip link set lo up
    mount -t tmpfs none /run
    mount -t tmpfs none "$folder/unshared"
    mount --make-rshared /
    # Mounted again, so that containers stay below the caller's own control groups.
    if [ -e /sys/fs/cgroup/cgroup.controllers ]; then
        mount -t tmpfs none /sys/fs/cgroup
        mount -t cgroup2 none /sys/fs/cgroup
    else
        mount -t tmpfs none /sys/fs/cgroup
        for controller in $(awk -F: '$1 {print $2}' /proc/self/cgroup); do
            name=${controller#name=}
            [ "$name" = "$controller" ] || controller=none,$controller
            mkdir "/sys/fs/cgroup/$name"
            mount -t cgroup -o "$controller" none "/sys/fs/cgroup/$name"
        done
    fi
    printf 'version: 0.1\nstorage: {filesystem: {rootdirectory: %s}}\nhttp: {addr: "127.0.0.1:5000"}\n' \
        "$folder/registry" > "$folder/registry.yaml"
    docker-registry serve "$folder/registry.yaml" > "$folder/registry.log" 2>&1 &
    if [ "$kind" = docker ]; then
        echo '{}' > "$folder/daemon.json"
        dockerd --config-file "$folder/daemon.json" --host "unix://$folder/socket" --data-root "$folder/data" \
            --cgroup-parent "$group" --shutdown-timeout 1 &
    else
        printf '[[registry]]\nlocation = "127.0.0.1:5000"\ninsecure = true\n' > "$folder/registries.conf"
        printf '[containers]\ndefault_ulimits = []\n[network]\nnetwork_backend = "netavark"\n' > "$folder/containers.conf"
        mount -t tmpfs none /dev/shm
        CONTAINERS_REGISTRIES_CONF=$folder/registries.conf CONTAINERS_CONF=$folder/containers.conf \
            podman --root "$folder/data" --cgroup-manager cgroupfs --events-backend file \
            --network-config-dir "$folder/networks" system service --time 0 "unix://$folder/socket" &
    fi
    read -r _ || true  # until the pipe from outside is closed, in whatever way
    kill -KILL -1 2>/dev/null || true  # every other process of this PID namespace
    sleep 0.5
    find /sys/fs/cgroup{,/*}{"$group",/libpod_parent} -depth -type d -exec rmdir {} + 2>/dev/null || true
    exit
fi

[ "$(id -u)" = 0 ] || { echo "a private engine needs root" >&2; exit 1; }
folder=$(mktemp -d -t engine-XXXXXX)
chmod 711 "$folder"
mkdir "$folder/unshared"
exec {pipe}> >(exec unshare --net --mount --cgroup --pid --fork --kill-child --mount-proc \
    "$0" inside "$1" "$folder" > "$folder/log" 2>&1)
engine=$!
trap 'exec {pipe}>&-; wait $engine || true; rm -rf "$folder"' EXIT
export DOCKER_HOST=unix://$folder/socket POLYARCH_TEST_ENGINE=$1 POLYARCH_TEST_UNSHARED=$folder/unshared
for _ in $(seq 600); do docker version > /dev/null 2>&1 && break; sleep 0.2; done
docker version > /dev/null || { tail "$folder/log" >&2; exit 1; }
shift
"$@" {pipe}>&-
