#!/usr/bin/env bash
# Reports Go lines over 120 characters in files added since the limit was introduced, except generated ones.
set -euo pipefail
cd "$(dirname "$0")/.."

base=d99b8ba
if ! git cat-file -e "$base" 2>/dev/null; then
	echo "commit $base is not in the git history; run 'git fetch --unshallow'" >&2
	exit 1
fi

{
	git diff -z --name-only --find-renames --diff-filter=A "$base" -- '*.go'
	git ls-files -z --others --exclude-standard '*.go'
} | LC_ALL=C xargs -0 awk '
	FNR == 1 { generated = 0 }
	/^\/\/ Code generated .* DO NOT EDIT\.$/ { generated = 1 }
	{ gsub(/[\200-\277]/, "") } # UTF-8 continuation bytes
	!generated && length($0) > 120 {
		printf "%s:%d: line has %d characters; wrap it at 120\n", FILENAME, FNR, length($0)
		failed = 1
	}
	END { exit failed }'
