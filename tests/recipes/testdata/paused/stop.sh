#!/bin/sh
exec "$(dirname "$0")/../../../../examples/patroni/stop.sh"
