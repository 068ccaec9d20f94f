# A test action named $2. It logs its start, blocks while the file hold-$2-NODE exists, and fails if the file fail-$2-NODE exists.
cd "$1" || exit 2
echo "$2 $REPLICANTE_NODE_ID" >>"started-$REPLICANTE_CLUSTER_ID"
while [ -e "hold-$2-$REPLICANTE_NODE_ID" ]; do sleep 0.05; done
[ ! -e "fail-$2-$REPLICANTE_NODE_ID" ]
