# The probe of node $4. If the file $1 exists, it gives a delay in seconds and the status to report. The probe logs each result with
# its time to the file $2. It queries the datastore on port $3, and hangs while the datastore hangs (see datastores.go).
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
