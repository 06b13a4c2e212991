#!/usr/bin/env bash
# Reports Go lines over 120 characters that were added since the limit was introduced. Generated files are exempt,
# and so are lines that were already too long, wherever they have moved, and edits of them.
set -euo pipefail
cd "$(dirname "$0")/.."

base=d99b8ba
if ! git cat-file -e "$base" 2>/dev/null; then
	echo "commit $base is not in the git history; run 'git fetch --unshallow'" >&2
	exit 1
fi

{
	git diff -U0 --no-prefix --no-color --find-renames -l0 "$base" -- '*.go' ':!*.pb.go'
	git ls-files --others --exclude-standard '*.go' ':!*.pb.go' | while read -r file; do
		git diff -U0 --no-prefix --no-color --no-index /dev/null "$file" || true # exits 1 on a difference
	done
} | LC_ALL=C awk '
	NR == FNR { old["+" $0]; next }
	{ moved = $0 in old }
	{ gsub(/[\200-\277]/, ""); width = length($0) - 1 } # without UTF-8 continuation bytes and the diff marker
	/^\+\+\+ / { file = $2; next }
	/^@@ / { line = int($3); exempt = 0 }
	/^-/ && width > 120 { exempt++ }
	/^\+/ {
		if (width > 120 && exempt-- <= 0 && !moved) {
			printf "%s:%d: line has %d characters; wrap it at 120\n", file, line, width
			failed = 1
		}
		line++
	}
	END { exit failed }' <(git grep -hE '^.{121}' "$base" -- '*.go' ':!*.pb.go') -
