#!/usr/bin/env bash
# Puts SeaweedFS in build/s3-tools/bin for `make test-s3`, unless weed is on PATH. Needs no root.
set -euo pipefail
cd "$(dirname "$0")/.."
tools=$PWD/build/s3-tools
PATH=$PATH:$tools/bin

if command -v weed >/dev/null; then exit; fi
if ! command -v micromamba >/dev/null; then
	echo "cannot install SeaweedFS without micromamba; put weed or micromamba on PATH" >&2
	exit 1
fi
micromamba create --quiet --yes --prefix "$tools" --override-channels --channel conda-forge seaweedfs=4.18
