#!/bin/sh
# if-changed.sh NAME 'PATH...' COMMAND... runs an expensive check, unless it has already passed for exactly these files.
# tools/checksums.txt records that. With FORCE=1, the check always runs. Without a command, it fails if the check would run.
set -euf # git expands the patterns, also in subdirectories
cd "$(dirname "$0")/.."
name=$1 paths=$2
shift 2
records=tools/checksums.txt

checksum() {
	# shellcheck disable=SC2086 # one argument for each path
	listed=$(git ls-files --cached --others --exclude-standard -- $paths)
	files=$(echo "$listed" | LC_ALL=C sort -u | while read -r file; do [ ! -f "$file" ] || echo "$file"; done)
	hashes=$(echo "$files" | git hash-object --stdin-paths)
	printf '%s\n%s\n' "$files" "$hashes" | git hash-object --stdin
}

sum=$(checksum)
if grep -qxF "$name $sum" $records && [ "${FORCE:-}" != 1 ]; then
	echo "$name: its files are unchanged since it last passed"
	exit 0
fi
[ $# -gt 0 ] || exit 1
"$@"
if grep -qxF "$name $sum" $records; then
	exit 0
fi
updated=$(awk -v name="$name" '$1 != name' $records && echo "$name $sum")
echo "$updated" | LC_ALL=C sort >$records
echo "$name: passed; commit $records, so that this check is not repeated"
