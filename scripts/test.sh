#!/usr/bin/env bash
# Runs a suite of Go tests for the Makefile. Usage: test.sh short|core|long|race|race-long [-n | PACKAGE...]
#
# -n prints an equivalent `go test` command instead. If ONLY lists packages, as ./DIRECTORY, only those run.
# JOBS is the number of compilers, linkers and tests that run at once.
# Packages with real clusters run last, once the compiler and the other packages no longer need the CPU.
set -euo pipefail
cd "$(dirname "$0")/.."
suite=${1:?usage: test.sh short|core|long|race|race-long [-n | PACKAGE...]}
shift

# Elections and failure detectors run on real time in these packages. The slowest is first.
timing=(./node ./test/e2e ./test/chaos ./apps/integration ./cli/replay ./cluster/network/membership
	./cluster/network/transport)

# To fit in CI, `race` tests whole nodes, their network, storage, queries and the client.
race_packages=(./node ./gateway ./client ./cluster/network/membership ./cluster/network/transport ./internal/auth
	./cluster/capacity/admission ./messaging/... ./persistence ./query/... ./cluster/history/scan
	./cluster/history/columns ./cluster/history/group ./cli/replay ./gateway/api/app ./apps/integration)
# These test data volume or follow the manual, which the race detector makes very slow. Other suites run them.
no_race='TestLargeEntries|TestLargeStateThroughEveryNode|TestPendingRemindersAreOnDisk|TestRatings|TestApplications'
no_race+='|TestQuarantine|Test.*Page'

# Granary's own code gets every check. Dependencies skip the pointer checks, and the inner loops of SQLite and of
# compression are not instrumented. swiss needs the checks: without them its go:nocheckptr function is inlined into
# checked code, which then crashes.
race_flags=(-race '-gcflags=all=-dwarf=false -d=checkptr=0' '-gcflags=github.com/granary-dev/granary/...=-dwarf=false'
	'-gcflags=github.com/cockroachdb/swiss=-dwarf=false'
	'-gcflags=github.com/ncruces/go-sqlite3-wasm/...=-dwarf=false -race=false'
	'-gcflags=github.com/klauspost/compress/...=-dwarf=false -race=false')

any_of() { paste -sd '|' -; }
core_tests=$(grep '^Test' scripts/core-tests.txt | any_of)
other_long_tests=$(grep '^Test' scripts/long-tests.txt | any_of)
long_tests="$core_tests|$other_long_tests"

# with_tests expands package patterns to the directories that have tests.
with_tests() {
	go list -f '{{if or .TestGoFiles .XTestGoFiles}}.{{slice .ImportPath (len .Module.Path)}}{{end}}' "$@"
}

# starting_programs prints the packages whose results Go must not reuse, because it cannot see what a program reads.
starting_programs() {
	go list -f '.{{slice .ImportPath (len .Module.Path)}} {{.Imports}} {{.TestImports}} {{.XTestImports}}' "$@" |
		sed -n 's| .*os/exec.*||p'
}

# among and except filter lines by a list of words.
among() { grep -xFf <(printf '%s\n' $1) || true; }
except() { grep -vxFf <(printf '%s\n' $1) || true; }

packages_of() {
	git grep --untracked -lE "^func ($1)\(" -- '*_test.go' | sed 's|^|./|; s|/[^/]*$||' | sort -u
}

# replay_saved_cases runs the long property tests on only the cases that once failed.
replay_saved_cases() {
	local directory name code=0
	for directory in $(git ls-files --cached --others --exclude-standard '*/testdata/rapid/*.fail' | xargs -rn1 dirname | uniq); do
		name=${directory##*/}
		name=${name%%_*} # a subtest's name follows
		[[ $name =~ ^($long_tests)$ ]] || continue
		RAPID_CHECKS=0 "${go_test[@]}" "./${directory%/testdata/*}" -run "^$name$" || code=1
	done
	return $code
}

# The pure packages and the simulation start no goroutines, and chaos tests drive other processes.
concurrent_packages() {
	local pure
	pure=$(sed -n 's/.*path-except: //p' .golangci.yml)
	with_tests ./... | sed 's|^\./||; s|$|/|' | grep -vE "^test/(chaos|sim)/|$pure" | sed 's|^|./|; s|/$||'
}

# One job more than there are cores runs, because some tests mostly wait. The short suite must fit in 4 GB.
cores=$(getconf _NPROCESSORS_ONLN)
jobs=$((cores + 1))
if [ "$suite" = short ]; then
	jobs=$((jobs < 4 ? jobs : 4))
	export GOMEMLIMIT=${GOMEMLIMIT:-800MiB}
fi
build_flags=(-p "${JOBS:-$jobs}")
if [[ $suite == race* ]]; then
	export CGO_ENABLED=1
	build_flags+=("${race_flags[@]}")
fi
go_test=(go test -vet=off "${build_flags[@]}") # `make lint` vets

# Slow packages are named first, so that none is left to run alone at the end.
case $suite in
short)
	flags=(-test.timeout=10m "-test.skip=^($long_tests)$")
	patterns='./cli/commands ./test/frozen ./apps ./gateway/... ./test/lives ./apps/... ./persistence/... ./...'
	;;
core)
	flags=(-test.timeout=10m "-test.run=^($core_tests)$")
	patterns=$(packages_of "$core_tests")
	;;
long)
	flags=(-test.timeout=20m "-test.run=^($long_tests)$")
	patterns="./test/sim $(packages_of "$long_tests")"
	;;
race)
	flags=(-test.timeout=25m "-test.skip=^($no_race|$other_long_tests)$")
	patterns=${race_packages[*]}
	;;
race-long)
	flags=(-test.timeout=60m "-test.skip=^($no_race)$")
	patterns=$(concurrent_packages)
	;;
*) echo "test.sh: unknown suite $suite" >&2 && exit 2 ;;
esac
[ "$*" != -n ] || exec echo "${go_test[@]}" $patterns "${flags[@]}"
[ $# -eq 0 ] || exec "${go_test[@]}" "$@" "${flags[@]}"

packages=$(with_tests $patterns)
[ -z "${ONLY:-}" ] || packages=$(among "$ONLY" <<<"$packages")
[ -n "$packages" ] || exit 0
clusters=$(printf '%s\n' "${timing[@]}" | among "$packages")
starters=$(starting_programs $packages | except "$clusters")
others=$(except "$clusters $starters" <<<"$packages")

# run PACKAGES FLAG... tests some packages, if there are any.
run() { [ -z "$1" ] || "${go_test[@]}" -json "${@:2}" $1 "${flags[@]}"; }
compile() { [ -z "$1" ] || go list "${build_flags[@]}" -export -deps -test $1 >/dev/null; }
run_all() {
	local status=0
	[[ $suite != race* ]] || compile "$packages"
	run "$starters" -count=1 || status=1
	run "$others" || status=1
	[ "$suite" != short ] || replay_saved_cases || status=1
	compile "$clusters"
	[[ $suite != core && $suite != long ]] || go build -o build/tests/granary ./cmd/granary || status=1 # for test/chaos
	unset GOGC GOMEMLIMIT # nodes pace their own GC
	run "$clusters" -count=1 -p 2 || status=1
	return $status
}
run_all | CGO_ENABLED=0 go run ./test/progress $(wc -l <<<"$packages")
