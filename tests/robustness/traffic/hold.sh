# The work of a holder on node $2: it takes the node, restarts it, and gives it back. $1 is the port of its datastore: see datastores.go.
port=$1 node=$2
tell() { { echo "$1 $node $REPLICANTE_RUN_ID" >&3 && read -r answer <&3; } 3<>"/dev/tcp/127.0.0.1/$port"; }
tell take && sleep "$answer" && tell give
