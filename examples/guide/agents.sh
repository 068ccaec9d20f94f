#!/bin/sh
# Runs the agents that setup.sh has configured in the directory $DIR, until Ctrl-C.
set -eu
for config in "${DIR:?set it to the directory that setup.sh created}"/*/agent.yaml; do
  repliagent --config "$config" &
  set -- "$@" $!
done
trap 'kill "$@" 2>/dev/null; wait' INT TERM
wait
