#!/bin/sh
# record.sh CHECKOUT URL writes tables.sql.gz and ledger.txt anew, with the engine and the SDK of a checkout of 4255b40.
# URL is that of an empty database. PORT is where the engine listens. The programs that it builds stay in CHECKOUT/bin.
set -eu
here=$(cd "$(dirname "$0")" && pwd)
old=$(cd "$1" && pwd)
database=$2
address=127.0.0.1:${PORT:-7400}
mkdir -p "$old/flows"
cp "$here"/flows/*.go "$old/flows"
(cd "$old" && go build -o bin/ ./cmd/engine ./flows)

data=$(mktemp -d)
"$old/bin/engine" serve --postgres "$database" --data-dir "$data" --listen "$address" --session-ttl 3s >"$old/engine.log" 2>&1 &
trap 'kill $!; wait; rm -r "$data"' EXIT
"$old/bin/flows" -engine "http://$address" prepare >/dev/null
sleep 8 # until the engine has noticed that the worker is gone
pg_dump --schema heddle --inserts --no-owner --no-privileges --no-comments "$database" | grep -v '^\\\|^SET transaction_timeout' |
	gzip -9n >"$here/tables.sql.gz"
"$old/bin/flows" -engine "http://$address" finish "$old/bin/flows" >"$data/ledger"
LC_ALL=C sort "$data/ledger" >"$here/ledger.txt"
