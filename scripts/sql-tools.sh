#!/usr/bin/env bash
# Puts DuckDB in build/sql-tools/bin for `make test-sql`, unless duckdb is on PATH. Needs no root.
set -euo pipefail
cd "$(dirname "$0")/.."
tools=$PWD/build/sql-tools
PATH=$PATH:$tools/bin

if command -v duckdb >/dev/null; then exit; fi
if ! command -v micromamba >/dev/null; then
	echo "cannot install DuckDB without micromamba; put duckdb or micromamba on PATH" >&2
	exit 1
fi
micromamba create --quiet --yes --prefix "$tools" --override-channels --channel conda-forge duckdb-cli=1.5.1
