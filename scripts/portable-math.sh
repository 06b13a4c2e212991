#!/bin/sh
# Fails if a kind could compute different results on different CPUs. It reads the arm64 assembly, where the compiler
# fuses x*y + z. Arguments are package patterns; the default is all built-in kinds.
set -eu
[ $# -gt 0 ] || set -- ./grains/...

assembly=$(mktemp)
trap 'rm -f "$assembly"' EXIT
export CGO_ENABLED=0 GOOS=linux GOARCH=arm64
if ! go build -gcflags=-S "$@" 2>"$assembly"; then
	go build "$@" # prints the errors without the assembly
	exit 1
fi

awk '
	function report(problem) {
		if (!seen[name $3 problem]++) print name " " $3 ": " problem
		failed = 1
	}
	$2 == "STEXT" { name = $1 }
	$4 ~ /^FN?M(ADD|SUB)[DS]$/ { report("fused multiply-add: wrap the product in float64(...)") }
	$4 == "CALL" && tolower($5) ~ /^math\.(arch)?(exp|log|pow\(|a?(sin|cos|tan)|erf|l?gamma|cbrt|hypot)/ ||
	$4 == "CALL" && $5 ~ /^math\/rand.*(Norm|Exp)Float64/ { report($5 " depends on the CPU: use grains/portable") }
	END {
		if (name == "") print "the compiler printed no assembly"
		exit failed || name == ""
	}
' "$assembly"
