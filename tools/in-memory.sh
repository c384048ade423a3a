#!/bin/sh
# Runs a command with its temporary files in memory, if the machine has room for them, and
# removes them afterwards. The tests create and drop hundreds of databases, each with hundreds
# of files.
set -eu
disk=${TMPDIR:-/tmp}
needed=2000000 # KiB
dir=/dev/shm/heddle-test-$(id -u) # always the same, or "go test" could not use its cache

has_room() {
	grep -qs '^[^ ]* /dev/shm ' /proc/mounts && ! grep -q '^[^ ]* /dev/shm .*noexec' /proc/mounts &&
		[ "$(df -Pk /dev/shm | awk 'END { print $4 }')" -ge $needed ] &&
		[ "$(awk '/^MemAvailable:/ { print $2 }' /proc/meminfo)" -ge $((3 * needed)) ]
}

# Tests that fail leave logs and screenshots.
leave() {
	for kept in "$dir"/heddle-chaos-* "$dir"/heddle-screenshots; do
		if [ -e "$kept" ] && cp -R "$kept" "$disk"; then
			echo "$kept is now in $disk"
		fi
	done
	rm -rf "$dir"
}

# If the directory exists, it belongs to another run.
if has_room && mkdir -m 755 "$dir" 2>/dev/null; then
	trap leave EXIT
	trap 'exit 1' HUP INT TERM
	export TMPDIR="$dir"
fi
"$@"
