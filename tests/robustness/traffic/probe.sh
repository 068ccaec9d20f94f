# The probe of node $4: it takes as many seconds as the first file says, where there is one, says the status from there, and records in the
# second file what it said when. It asks its datastore on port $3, and hangs while that does: see datastores.go.
LC_ALL=C
[ -e "$1" ] && read -r takes status <"$1" && sleep "$takes"
while :; do
  { echo "probe $4 ${status:-HEALTHY}" >&3 && read -r said answer <&3; } 3<>"/dev/tcp/127.0.0.1/$3" || exit 1
  echo "$EPOCHREALTIME $said" >>"$2"
  [ "$said" = UNKNOWN ] || break
  sleep 1
done
[ -n "$answer" ] && echo "$answer" && exit
echo "connection refused" >&2
exit 1
