#!/bin/sh
# record.sh COMMIT [VERSION] records the data of a release in testdata/releases/VERSION, with that commit's engine and SDK.
# VERSION defaults to the commit's internal/release/VERSION.
# The script needs the programs of PostgreSQL 15, the oldest supported version, because later versions can restore its dumps.
set -eu
if [ $# -lt 1 ] || [ $# -gt 2 ]; then
	echo "usage: record.sh COMMIT [VERSION]" >&2
	exit 2
fi
here=$(cd "$(dirname "$0")" && pwd)
root=$(cd "$here/../../.." && pwd)
version=${2:-$(git -C "$root" show "$1:internal/release/VERSION")}
target=$here/testdata/releases/$version
if [ -e "$target" ]; then
	echo "record.sh: $target exists; a release is recorded only once" >&2
	exit 1
fi
PATH=/usr/lib/postgresql/15/bin:$PATH

work=$(mktemp -d)
: >"$work/log"
engine=
as_postgres() { # Postgres refuses to run as root
	if [ "$(id -u)" -eq 0 ]; then runuser -u nobody -- "$@"; else "$@"; fi
}
clean_up() {
	[ $? -eq 0 ] || cat "$work/log" >&2
	[ -z "$engine" ] || { kill "$engine" && wait "$engine"; } || true
	[ ! -e "$work/postgres/data/postmaster.pid" ] || as_postgres pg_ctl stop --silent --mode immediate -D "$work/postgres/data"
	rm -rf "$work"
}
trap clean_up EXIT
trap 'exit 1' HUP INT PIPE TERM

# The recorder keeps its import path, but becomes part of the release's main module.
mkdir "$work/source"
git -C "$root" archive -o "$work/source.tar" "$1"
cd "$work/source"
tar -xf ../source.tar
rm -rf test internal/test/await
mkdir -p test/cluster/upgrade internal/test
cp -R "$root/internal/test/await" internal/test
cp -R "$here/recorder" "$here/workload" test/cluster/upgrade
for file in test/cluster/upgrade/workload/since_*.go; do
	since=$(basename "${file##*/since_}" .go)
	printf '%s\n' "$since" "$version" | sort --check=quiet --version-sort || rm "$file"
done
go build -buildvcs=false -ldflags=-s -o "$work/" ./cmd/engine ./test/cluster/upgrade/recorder

cd "$work"
chmod 711 .
mkdir postgres recording
[ "$(id -u)" -ne 0 ] || chown nobody postgres
chmod 700 postgres
as_postgres initdb --no-sync --auth trust --encoding UTF8 --locale C --username postgres postgres/data >/dev/null
as_postgres pg_ctl start --silent -D postgres/data --log postgres/log -o "-c listen_addresses= -k $work/postgres -p 5432"
database="postgres://postgres@/postgres?host=$work/postgres&port=5432"

# From 0.11.0 on, the engine stores these settings. The rules match no recorded run.
export HEDDLE_RETENTION=9600h HEDDLE_RETENTION_RULES='failed@billing=0,succeeded@mail-*=48h' HEDDLE_AUDIT_RETENTION=0

# The long TTL keeps the recorder's session open until the engine has stopped.
./engine serve --postgres "$database" --data-dir data-dir --listen 127.0.0.1:0 --session-ttl 5m --allow-anonymous admin >>log 2>&1 &
engine=$!
until address=$(grep 'engine started' log | grep -o 'listen=[^ ]*'); do
	kill -0 "$engine"
	sleep 1
done
./recorder "http://${address#listen=}" >recording/recording.json 2>>log
kill "$engine"
wait "$engine"
engine=

# The test restores the dump without psql, so it must not contain COPY or psql's own commands.
pg_dump --schema heddle --rows-per-insert 1000 --no-owner --no-privileges --no-toast-compression --file dump.sql "$database"
grep -v '^\\' dump.sql | gzip -9n >recording/database.sql.gz
tar -C data-dir -cf data-dir.tar .
gzip -9n <data-dir.tar >recording/data-dir.tar.gz
mkdir -p "$here/testdata/releases"
mv recording "$target"
echo "recorded $target; add $version to the list in releases_test.go, and wait two minutes for its timers before you run the test"
