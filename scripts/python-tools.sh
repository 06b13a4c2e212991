#!/usr/bin/env bash
# Puts a Python with the packages of a test in build/NAME-tools. Usage: python-tools.sh model|feast|client
set -euo pipefail
cd "$(dirname "$0")/.."
case ${1:-} in
model) packages=(python=3.12 'py-xgboost=3.4.2=cpu*' 'lightgbm=4.7.0=cpu*' pandas=3.0.6 scikit-learn=1.9.1 numpy=2.5.4
	pyarrow=25.0.0 ruff=0.16.9) ;;
feast) packages=(python=3.12 feast=0.59.0) ;; # it needs an older pandas
client) packages=(python=3.10 mypy=1.20.0 ruff=0.16.9 pandas=2.3.3 pandas-stubs=2.3.3.260113 numpy=2.2.6) ;;
*) echo "usage: python-tools.sh model|feast|client" >&2 && exit 2 ;;
esac
tools=$PWD/build/$1-tools

if [ "$(cat "$tools/packages" 2>/dev/null)" = "${packages[*]}" ]; then exit; fi
if ! command -v micromamba >/dev/null; then
	echo "cannot install ${packages[*]} without micromamba; put it on PATH" >&2
	exit 1
fi
micromamba create --quiet --yes --prefix "$tools" --override-channels --channel conda-forge "${packages[@]}"
echo "${packages[*]}" >"$tools/packages"
