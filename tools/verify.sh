#!/bin/sh
# Checks that the Go API is compatible with the releases, that the committed admin page is built from its sources,
# and that the go.mod files are tidy. The arguments are the directories of the modules.
set -eu
built=$(mktemp -d)
trap 'rm -rf "$built"' EXIT
fail=0

# check MESSAGE COMMAND... runs a command. Its output is printed only if it fails, followed by the message.
# On a fresh machine, hundreds of downloads would otherwise hide the cause.
check() {
	message=$1
	shift
	"$@" >"$built/output" 2>&1 && return
	status=$?
	sed '/^go: downloading /d' "$built/output"
	echo "$message (exit status $status)"
	fail=1
}

go build -C tools -ldflags=-s -o "$built/" ./apicheck
check "the check of the Go API failed" "$built/apicheck" tools/apicheck/released
check "the admin page does not build" npm --prefix engine/admin/ui run --silent build -- "$built/dist"
check "engine/admin/dist is stale; run make ui" diff -rq engine/admin/dist "$built/dist"
for module; do
	check "$module/go.mod is not tidy, or a download failed; run go mod tidy" go mod tidy -C "$module" -diff
done
exit $fail
