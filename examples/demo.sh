#!/usr/bin/env bash
# Shows the README's example on this machine: a refused plan, the repair, and the restart. Everything runs in one process.
# The exit code is that of the run.
set -euo pipefail
cd "$(dirname "$0")/.."
bin=${BIN:-bin}

dir=$(mktemp -d)
log=$dir/log
unset RCTL_SERVER RCTL_CLUSTER RCTL_CA_FILE RCTL_TOKEN RCTL_CONTEXT # of another control plane
export RCTL_CONFIG=$dir/contexts.yaml
"$bin/replicore" dev --agents 5 --fleet --data "$dir/data" --listen 127.0.0.1:0 >"$log" 2>&1 &
pid=$!
finish() {
  kill "$pid" 2>/dev/null || true
  wait "$pid" 2>/dev/null || true
  rm -rf "$dir"
}
trap finish EXIT
trap 'exit 130' INT TERM

echo "Starting an etcd, a control plane, a store and simulated nodes, all in one process…"
for ((i = 0; ; i++)); do
  if grep -q '^replicore dev is ready' "$log"; then break; fi
  if ! kill -0 "$pid" 2>/dev/null || ((i == 1200)); then
    echo "replicore dev did not start:" >&2
    cat "$log" >&2
    exit 1
  fi
  sleep 0.1
done

show() {
  echo
  echo "\$ replictl $*"
  "$bin/replictl" "$@"
}

echo "Watch it in a browser, too. It will warn that it does not know the certificate; the link logs in once:"
show page

echo
echo "The Redis servers of the cluster carts are simulated. The control plane, the agents and replictl are real."
echo "Somebody has raised maxmemory on carts-1 at run time, and has forgotten its file."
echo "maxmemory 4mb" >"$dir/data/carts-1.conf"
show plan builtin.restart -c carts 2>&1 || true # it is meant to be refused
echo
echo '$ echo "maxmemory 200mb" >carts-1.conf'
echo "maxmemory 200mb" >"$dir/data/carts-1.conf"
code=0
show run start builtin.restart -c carts -p first_settle=2s -p settle=2s --yes --wait 2>&1 | cat || code=$? # a log, as in the README

if [[ -t 0 && -t 1 ]]; then
  quietly() { "$bin/replictl" "$@" >"$dir/output" 2>&1 || { cat "$dir/output" >&2 && return 1; }; }
  quietly run start rolling-restart --yes --wait
  "$bin/replictl" run start failing-node --yes --wait >"$dir/output" 2>&1 || true # it is meant to fail
  # Nobody approves a run that they have requested: bob requests one.
  quietly auth bind operator --user bob
  token=$("$bin/replictl" auth token create bob --user bob 2>"$dir/created" | grep -o 'rpl_[^ ]*')
  RCTL_TOKEN=$token quietly run start approved-stage --yes
  sed 's/version: 1.0.0/version: 1.1.0/; s/settle: 1s/settle: 2s/' examples/rolling-restart.yaml >"$dir/revision.yaml"
  thaw=$(date -u -d '+3 days' +%F 2>/dev/null || date -u -v+3d +%F)
  cat >"$dir/freeze.yaml" <<FREEZE
apiVersion: replicante.io/v1
kind: Freeze
metadata: {name: month-end}
spec: {clusters: [billing], to: ${thaw}T18:00:00Z, reason: invoices are being sent}
FREEZE
  quietly apply -f examples/demo/fleet.yaml -f "$dir/freeze.yaml" -f "$dir/revision.yaml"
  quietly run start monthly-patches --cluster '*' --yes --reason "security updates"
  quietly node hold catalog-3 --cluster catalog --holder repairs --reason "a new disk"
  quietly run start builtin.restart --cluster sessions --yes --reason "a new libssl"
  cat <<SCENE

Now each screen has something to show. All datastores are simulated.
  Now        One run waits for your approval, and in another a node has failed.
  Clusters   A rolling restart moves through sessions. A copy of orders lags, and a node of catalog is held.
             sessions-staging has a failover in its history, and a setting that differs. Some nodes have pending updates.
  Runs       A campaign patches four clusters, of which one is frozen.
  Schedules  Two collide with a freeze or a window.
  Playbooks  rolling-restart has two revisions.
SCENE
  show page
  read -rp "Press Enter to stop everything. " || true
fi

cat <<NEXT

The demo is over, and replicore dev stops now. To continue by hand:

  $bin/replicore dev --fleet --data /tmp/replicante-demo          # in one terminal; it prints the address of the web page
  $bin/replictl run start failing-node --wait                     # in another: one node fails, exit code 3
  $bin/replictl run nodes last                                    # shows why
  $bin/replictl run start rolling-restart -p ticks=20 --wait      # kill -9 replicore dev during this, and start it again: the run continues
NEXT
exit "$code"
