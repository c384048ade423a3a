#!/bin/sh
# Lints and type-checks the Python worker and its actor. It needs ruff and mypy.
set -eu
cd "$(dirname "$0")/.."
set -- docs/python/worker.py test/conformance/actor.py
ruff format --isolated --no-cache --line-length 140 --target-version py310 --diff "$@"
ruff check --isolated --no-cache --line-length 140 --target-version py310 --select E,F,W,I,B,UP,SIM "$@"
mypy --strict --cache-dir /dev/null --python-version 3.10 "$@"
