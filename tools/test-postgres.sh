#!/bin/sh
# Tests the tables, and what reads and writes them, on conda-forge's builds of other
# releases of PostgreSQL. The machine's own release is what "make test" uses.
# POSTGRES lists the releases, and the arguments are flags for "go test".
set -eu
umask 022 # as root, the servers run as another user
cd "$(dirname "$0")/.."
conda=$(command -v micromamba || command -v mamba || command -v conda) || {
	echo "the other releases of PostgreSQL come from conda-forge; install micromamba, mamba or conda" >&2
	exit 1
}
binaries=$(mktemp -d) # where the user whom the servers run as can get in
trap 'rm -rf "$binaries"' EXIT
chmod 755 "$binaries"
packages="./schema ./internal/postgres/dsn ./internal/postgres/pgembed ./sdk/sdkpgx ./sdk/sdksql $(go list ./engine/... | grep -E '/engine/(pg|store|views)(/|$)')"
for release in $POSTGRES; do
	"$conda" create -q -y -p "$binaries/$release" --override-channels -c conda-forge "postgresql=$release"
	"$binaries/$release/bin/postgres" --version
	# shellcheck disable=SC2086
	PATH="$binaries/$release/bin:$PATH" go test "$@" -count=1 -tags slow -timeout 10m $packages
	PATH="$binaries/$release/bin:$PATH" go test -C test "$@" -timeout 10m -run 'SQL|Trigger|InATransaction' ./sdk
done
