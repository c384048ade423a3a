#!/bin/sh
# Checks that the Go API is compatible with the releases, that the committed admin page is built from its sources,
# and that the go.mod files are tidy. The arguments are the directories of the modules.
set -eu
built=$(mktemp -d)
trap 'rm -rf "$built"' EXIT
fail=0
go build -C tools -ldflags=-s -o "$built/" ./apicheck
"$built/apicheck" tools/apicheck/released || fail=1
(cd engine/admin/ui && npm run --silent build -- "$built/dist") || fail=1
diff -rq engine/admin/dist "$built/dist" || { echo "engine/admin/dist is stale; run make ui"; fail=1; }
for module; do
	go mod tidy -C "$module" -diff || { echo "$module/go.mod is not tidy; run go mod tidy"; fail=1; }
done
exit $fail
