#!/bin/sh
exec "$(dirname "$0")/../postgresql/stop.sh"
