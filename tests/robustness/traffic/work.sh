# The action "work". It logs its start and end, and takes 20 to 300 ms. args.fail is the percentage of actions that fail, and
# args.hostile is the percentage that write an unstorable payload. The action ID seeds these choices. $2 is the datastore's port. If
# $3 is set, the script acts as the action "restart". If args.switch is set, the script sets that datastore switch to args.to
# halfway through, so even a failed or killed action may have changed the switch.
LC_ALL=C
file=$1 port=$2
record() { echo "$1 $EPOCHREALTIME $REPLICANTE_ACTION_ID $REPLICANTE_NODE_ID $REPLICANTE_TERM $$ $2" >>"$file"; }
end() { trap '' TERM; record E "$1"; exit "${1%% *}"; }
repeat() { printf "$1%.0s" $(seq "$2"); }
payload() {
  case $1 in
  0) echo '{"a\u0000b": 1}' ;;
  1) echo "$(repeat '{"a":' 250)1$(repeat '}' 250)" ;;
  2) echo "$(repeat '{"a":' 1200)1$(repeat '}' 1200)" ;;
  3) printf '{"a": "\xff\xfe"}' ;;
  4) echo '{"a": 1e999}' ;;
  5) echo "{\"a\": \"$(repeat x 70000)\"}" ;;
  6) echo '{"a": "\u0000"}' ;;
  esac >"$REPLICANTE_OUTPUT"
}
# tell sends a request to the datastore, and stores the response in $answer (see datastores.go).
tell() { { echo "$1 $REPLICANTE_NODE_ID $REPLICANTE_ACTION_ID $2" >&3 && read -r answer <&3; } 3<>"/dev/tcp/127.0.0.1/$port" || end 1; }
trap 'end 143' TERM
record S
[ -n "$3" ] && tell restart && sleep "$answer" && end 0
takes=$((20 + 16#${REPLICANTE_ACTION_ID:0:4} % 281))
if [ -n "$REPLICANTE_ARG_SWITCH" ]; then
  sleep "$((takes /= 2))e-3"
  tell "$REPLICANTE_ARG_TO" "$REPLICANTE_ARG_SWITCH"
fi
sleep "${takes}e-3"
((16#${REPLICANTE_ACTION_ID:9:4} % 100 < ${REPLICANTE_ARG_FAIL:-0})) && end 1
((16#${REPLICANTE_ACTION_ID:24:4} % 100 < ${REPLICANTE_ARG_HOSTILE:-0})) && {
  payload $((16#${REPLICANTE_ACTION_ID:28:4} % 7))
  end "0 hostile"
}
end 0
