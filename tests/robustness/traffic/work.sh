# The action work: it records its start and its end, takes 20 to 300 ms, fails for args.fail percent of all actions, and writes a
# payload that nobody can store for args.hostile percent. With a second file, which is the datastore, it is the action restart. All this
# follows from the action's ID. With args.switch it sets that switch of the datastore to args.to, halfway through: an action that fails or is
# killed may have done so.
LC_ALL=C
file=$1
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
# restart writes into the datastore when it is down: from when until when, and from when until when once more, in µs since 1970 or 0. Of ten
# restarts three take as long as the command, four begin up to 3.3 s after its end, and after three the datastore dies within 7 s, for 15 to 25 s.
restart() {
  local now=${EPOCHREALTIME/./} kind=$((16#${REPLICANTE_ACTION_ID:24:4} % 10)) ms=$((16#${REPLICANTE_ACTION_ID:28:4} % 1000))
  local down=$now dies=0 back=0
  ((kind < 4)) && down=$((now + (300 + 3 * ms) * 1000))
  local up=$((down + (200 + ms) * 1000))
  ((kind > 6)) && dies=$((up + (1000 + 6 * ms) * 1000)) back=$((up + (21000 + 5 * ms) * 1000))
  echo "restart $down $up $dies $back" >>"$1"
  ((down > now)) || sleep "$((200 + ms))e-3"
}
# flip adds a line to the file of a switch. The last line is its position.
flip() {
  local dir=${file%/*/*} what name kept
  while read -r what name kept; do
    [ "$what $name" = "switch $REPLICANTE_ARG_SWITCH" ] && echo "$EPOCHREALTIME $REPLICANTE_ACTION_ID $REPLICANTE_ARG_TO" >>"$dir/switches/$kept"
  done <"$dir/datastores/$REPLICANTE_NODE_ID"
}
trap 'end 143' TERM
record S
[ -n "$2" ] && restart "$2" && end 0
takes=$((20 + 16#${REPLICANTE_ACTION_ID:0:4} % 281))
if [ -n "$REPLICANTE_ARG_SWITCH" ]; then
  sleep "$((takes /= 2))e-3"
  flip
fi
sleep "${takes}e-3"
((16#${REPLICANTE_ACTION_ID:9:4} % 100 < ${REPLICANTE_ARG_FAIL:-0})) && end 1
((16#${REPLICANTE_ACTION_ID:24:4} % 100 < ${REPLICANTE_ARG_HOSTILE:-0})) && {
  payload $((16#${REPLICANTE_ACTION_ID:28:4} % 7))
  end "0 hostile"
}
end 0
