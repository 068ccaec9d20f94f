#!/bin/sh
exec "$(dirname "$0")/../../../../examples/patroni/start.sh"
