#!/bin/sh
# The sentinel of `lease run`. When its input ends, it acts on the last line: idle, armed, or the process group of the command.
trap '' HUP INT TERM
duty=idle
while read -r line; do
    duty=$line
done
trap - INT TERM
trap 'rm -f "${QUORATE_LEASE_FILE:?}"; rmdir "${QUORATE_LEASE_FILE%/*}"' EXIT

case $duty in
idle) exit ;;
armed) ;;
*) kill -s KILL -- "-$duty" ;;
esac

for _ in 1 2 3 4 5 6 7 8 9 10; do
    /bin/sh -c "${QUORATE_ON_LOSS:-}" >/dev/null && exit
    sleep 1
done
