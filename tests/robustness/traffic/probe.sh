# The probe: it takes as many seconds as the first file says, where there is one, says the status from there, and records in the second
# file what it said when. The third file is the datastore: which of how many members it is, the copies that it holds with how many healthy
# ones each shard needs, its switches and its restarts: see work.sh. The primary moves to the next member every 20 s.
LC_ALL=C
[ -e "$1" ] && read -r takes status <"$1" && sleep "$takes"
now=${EPOCHREALTIME/./} begun=0 up=0 dies=0 back=0 shards= switches=
while read -r what a b c d; do
  case $what in
  member)
    role=SECONDARY
    ((now / 20000000 % b == a)) && role=PRIMARY
    ;;
  copy) shards+=",{\"id\":\"$a\",\"role\":\"$role\",\"min_healthy_copies\":$b}" ;;
  switch)
    position=on
    while read -r _ _ to; do position=$to; done <"${3%/*/*}/switches/$b"
    switches+=",\"$a\":\"$position\""
    ;;
  restart) ((begun <= a && a <= now)) && begun=$a up=$b dies=$c back=$d ;;
  esac
done <"$3"
if ((now < up || dies <= now && now < back)); then
  echo "$EPOCHREALTIME UNAVAILABLE" >>"$2"
  echo "connection refused" >&2
  exit 1
fi
((back && back <= now)) && up=$back
echo "$EPOCHREALTIME ${status:=HEALTHY}" >>"$2"
echo "{\"status\":\"$status\",\"role\":\"$role\",\"start_id\":\"$up\",\"shards\":[${shards#,}],\"attributes\":{${switches#,}}}"
