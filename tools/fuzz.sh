#!/bin/sh
# Runs each fuzz target of the module, one after the other, and goes on after a failure.
#
#	tools/fuzz.sh [TIME [ARGUMENTS OF go test]]
#
# TIME is how long each target runs, such as 30s. The default is 2m. Go saves an input that fails
# in testdata/fuzz of the target's package, where "go test" runs it from then on.
set -eu
cd "$(dirname "$0")/.."
time=${1:-2m}
[ $# -eq 0 ] || shift

# The sources are searched, because "go test -list" would link the tests of every package.
files=$(go list -f '{{range .TestGoFiles}}{{$.Dir}}/{{.}}
{{end}}{{range .XTestGoFiles}}{{$.Dir}}/{{.}}
{{end}}' ./...)
targets=$(printf '%s\n' "$files" | while IFS= read -r file; do
	[ -n "$file" ] || continue
	directory=${file%/*}
	sed -n "s|^func \(Fuzz[A-Za-z0-9_]*\)(.*|.${directory#"$PWD"}:\1|p" "$file"
done)
if [ -z "$targets" ]; then
	echo "the module has no fuzz target" >&2
	exit 1
fi

failed=
for target in $targets; do
	echo "== $target"
	go test "${target%:*}" -vet=off -run '^$' -fuzz "^${target#*:}\$" -fuzztime "$time" "$@" || failed="$failed $target"
done
if [ -n "$failed" ]; then
	echo "these targets have failed:$failed" >&2
	exit 1
fi
