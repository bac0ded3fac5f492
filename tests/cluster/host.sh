#!/bin/bash
# host.sh N COMMAND...: runs a command on a new test host, 10.77.0.N, which ends with it.  Needs root.
#
# A host has its own network, processes, name, home, temporary folders and monotonic clock, and no route out.
# Host 1 holds the switch, and the others are started from it.  All of them see this checkout, and /tmp/shared.
set -eu
PATH=$PATH:/usr/sbin:/sbin

if [ "$1" != inside ]; then
    [ "$(id -u)" = 0 ] || { echo "polyarch: test hosts need root" >&2; exit 1; }
    exec unshare --net --mount --uts --ipc --time --monotonic "${1}00000" --pid --kill-child --mount-proc \
        "$0" inside "$@" 9< /proc/$$/ns/net
fi
n=$2
shift 2

mount -t tmpfs none /run
mkdir -m 1777 /run/tmp /run/tmp/shared
[ "$n" = 1 ] || mount --bind /tmp/shared /run/tmp/shared
python=$(readlink -f .venv/bin/python)
for kept in "$PWD" "${python%/bin/*}"; do
    [[ $kept != /tmp/* ]] || mount --mkdir --rbind "$kept" "/run$kept"
done
mount --rbind /run/tmp /tmp
mount -t tmpfs none /dev/shm

hostname "host$n"
printf '%s\n' "127.0.0.1 localhost" "10.77.0.1 host1" "10.77.0.2 host2" "10.77.0.3 host3" > /run/hosts
echo "hosts: files" > /run/nsswitch.conf
mount --bind /run/hosts /etc/hosts
mount --bind /run/nsswitch.conf /etc/nsswitch.conf

if [ "$n" = 1 ]; then
    ip link add eth0 address 02:00:00:00:00:01 type bridge
else
    switch=(nsenter --net=/proc/self/fd/9 ip link)
    "${switch[@]}" del "to$n" 2> /dev/null || true  # the cable of an earlier host with this number
    "${switch[@]}" add "to$n" up master eth0 type veth peer eth0 address "02:00:00:00:00:0$n" netns $$
fi
ip link set lo up
ip addr add "10.77.0.$n/24" dev eth0
ip link set eth0 up

export HOME=/tmp/home TMPDIR=/tmp
mkdir $HOME
# Without this file Ray's head asks the clouds' metadata services, even with usage statistics off.
echo '{}' > $HOME/ray_bootstrap_config.yaml
"$@" 9<&- &
wait $!  # this shell stays, to collect orphans
