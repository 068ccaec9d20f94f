#!/bin/sh
exec "$(dirname "$0")/../postgresql/start.sh"
