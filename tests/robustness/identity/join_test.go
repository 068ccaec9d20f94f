//go:build integration

package identity

import (
	"os"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/replicante-io/playbooks/tests/testenv"
)

const core = ".local/share/replicante/core"

func TestFromNothingToARestartWithoutRootOrSystemd(t *testing.T) {
	t.Parallel()
	u := newUser(t)
	u.fails("replicore init", "--host is missing")
	u.fails("replicore init --host https://core.example:16016", "without https:// and port")
	printed, _ := u.controlPlane()
	u.check("init", printed, []string{"wrote " + u.home + "/" + core + "/replicore.yaml", "Move " + u.home + "/" + core + "/ca/root.key"})
	sums := "cat .config/replictl/* " + core + "/{ca/*,tls/*,*.yaml} | sha256sum"
	if before, again := u.does(sums), u.does("replicore init --host 127.0.0.1"); u.does(sums) != before || strings.Contains(again, "wrote") {
		t.Fatalf("want a second init to write nothing; got:\n%s", again)
	}
	u.fails("replicore init --host localhost", "exists, and is for https://127.0.0.1:")

	primary := u.redis(nil)
	replica := u.redis(primary)
	line := u.invites("--uses 2")
	u.fails(line, "datastores, and a node is one of them", "--driver redis --address "+replica.address)
	second := line + " --node db-2 --address " + replica.address
	u.fails(second+" --password-file <(echo wrong)", "WRONGPASS", "--password-file", "ACL SETUSER")
	second += " --password-file password --allow restart"
	u.fails(second, "no systemd unit", "--restart-command")
	u.fails(second+" --restart-command '/no/such/restrat.sh 2'", "/no/such/restrat.sh does not exist")
	second += " --restart-command '" + replica.restart + "'"

	printed = u.answers(line+" --node db-1", `(\d+)  --driver redis --address `+primary.address+`.*Which one`, "${1}",
		"NOAUTH.*User in redis", "", "Password:", "wrong", "WRONGPASS.*User in redis", "", "Password:", strings.ReplaceAll(password, "$", "$$"),
		`found Redis .* on `+primary.address+`.*Allow restarts\?`, "y", "Restart command:", strings.ReplaceAll(primary.restart, "$", "$$"), `with the primary\?`, "in_place")
	if strings.Contains(printed, password) {
		t.Fatalf("want no password shown; got:\n%s", printed)
	}
	endFirst := u.starts(printed)
	u.does(second)
	u.does("rm -r .local/share/replicante/db-2") // as if the answer had been lost
	endSecond := u.starts(u.does(strings.Replace(second, "--allow restart", "--allow none", 1), "node db-2 has joined cluster orders\n"))
	u.awaits("replictl node list -c orders", `db-1 +HEALTHY.*\ndb-2 +HEALTHY`)
	u.fails("replictl plan restart -c orders", "use builtin.restart")
	u.fails("replictl run start builtin.restart -c orders --yes", "db-2 do not allow restart")
	u.does("rm .local/share/replicante/db-2/repliagent.yaml")
	printed = u.does(second, "If the agent is running, stop it")
	endSecond(syscall.SIGTERM)
	endSecond = u.starts(printed)
	u.awaits("replictl plan builtin.restart -c orders", `2 nodes\): ready`)
	u.does(second, "has joined before")
	u.fails(line+" --node db-2 --allow restart,patch", "conflicts with the flags")
	u.does(line+" --node db-2 --allow 'restart, restart'  \r\n", "has joined before") // as pasted from a mail
	u.fails(line+" --node db-3 --driver none", "is used up", "replictl node invite -c orders")

	u.awaits("replictl node list -c orders", `db-1 +HEALTHY +PRIMARY.*\ndb-2 +HEALTHY +SECONDARY`)
	starts := "for cli in '" + primary.cli + "' '" + replica.cli + "'; do eval $cli info server | grep run_id; done"
	before := strings.Fields(u.does(starts))
	u.does(primary.cli + " set key value")
	u.does("replictl run start builtin.restart -c orders --yes --wait", "2 DONE")
	endFirst(syscall.SIGTERM) // the servers were started by actions, and must outlive their agents
	endSecond(os.Kill)
	if after := strings.Fields(u.does(starts)); len(after) != 2 || after[0] == before[0] || after[1] == before[1] {
		t.Fatalf("want both servers restarted; got %q, then %q", before, after)
	}
	u.does(replica.cli+" get key", "value")
}

func TestAnInvitationAdmitsOnlyWhatItIsFor(t *testing.T) {
	t.Parallel()
	u := newUser(t)
	u.controlPlane()
	line := u.invites("") + " --driver none"
	url, token := strings.Fields(line)[3], strings.TrimPrefix(strings.Fields(line)[0], "REPLIAGENT_TOKEN=")
	u.fails(strings.Replace(line, url, "https://"+testenv.FreeAddress(t), 1), "connection refused", "no firewall blocks port")
	u.fails(strings.Replace(line, "127.0.0.1", "localhost", 1), "certificate is not for localhost", "Use one of the certificate's names")
	u.fails(strings.Replace(line, token, token[:80], 1), "the token is incomplete")
	u.fails(strings.Replace(line, token, token[:48]+strings.Repeat("A", 43), 1), "another installation")
	u.fails(strings.Replace(line, token, "rpl_"+strings.Repeat("A", 43)+token[47:], 1), "not that of an invitation")
	u.fails(line+" --node 'a b'", `"a b"`)

	end := u.starts(u.does("echo '" + line + "' >line; repliagent join " + url + " --token-file line --driver none --node db-1"))
	u.awaits("replictl node list -c orders", "db-1 +HEALTHY")
	u.fails(line+" --node db-1 --dir other", "has a node db-1 already", "invite -c orders --node db-1")
	u.fails(u.invites("")+" --driver none --node db-1 --dir other", "has a node db-1 already")
	u.fails("replictl node invite -c orders --node db-1 --uses 2", "cannot be more than 1")
	u.fails(strings.TrimSpace(u.does("replictl node invite -c billing 2>/dev/null"))+" --node db-1", "is for cluster orders")

	end(syscall.SIGTERM)
	u.does("replicore ca issue orders/db-1 --node --ttl 1ms --dir " + core + "/ca --out old; " +
		"for end in crt key; do cp old/orders-db-1.$end .local/share/replicante/db-1/tls/node.$end; done")
	u.fails(u.invites("")+" --node db-1", "has a node db-1 already")
	replacement := u.invites("--node db-1")
	u.fails(replacement+" --node db-2", "is for node db-1")
	u.starts(u.does(replacement, "wrote the certificate"))
	u.awaits("replictl node list -c orders", "db-1 +HEALTHY")
	u.fails(replacement+" --dir other --driver none", "is used up")

	revoked := u.invites("")
	u.does("replictl node invite -c orders --revoke $(cut -d ' ' -f 2 invitation)")
	u.fails(revoked+" --node db-2 --driver none", "was revoked")
	short := u.invites("--ttl 2s")
	u.awaits(short+" --node db-1 --dir other", "expired at")
}

func TestThePrintedCommandKeepsItsTokenOutOfTheProcessList(t *testing.T) {
	t.Parallel()
	u := newUser(t)
	u.controlPlane()
	line := u.invites("")
	// The script has the name of the program, and so gets the arguments that the process list would show.
	u.does(`mkdir spy; printf '#!/bin/sh\necho "$@" >arguments; exec %s "$@"' "$(command -v repliagent)" >spy/repliagent; chmod +x spy/repliagent`)
	u.does("PATH=$HOME/spy:$PATH; "+line+" --driver none --node db-1", "has joined cluster orders")
	if shown := u.does("cat arguments", "join https://"); strings.Contains(shown, "rpl_") {
		t.Errorf("want no token among the arguments; got %s", shown)
	}

	token, bare, _ := strings.Cut(strings.TrimPrefix(line, "REPLIAGENT_TOKEN="), " ")
	u.fails(bare+" --driver none --node db-2", "the token is missing")
	u.check(bare, u.answers(bare+" --driver none --node db-2", "Token:", token), []string{"has joined cluster orders"})
	u.does(bare+" --token "+token+" --driver none --node db-3", "has joined cluster orders")
}

func TestANodeOfAnotherDatastoreJoinsDisabled(t *testing.T) {
	t.Parallel()
	u := newUser(t)
	u.controlPlane()
	orders, billing, lone := u.redis(nil), u.redis(nil), u.redis(nil)
	copyOfOrders := u.redis(orders)
	u.redis(billing)
	join := func(line, node string, r *redis, says string) string {
		return u.does(line+" --password-file password --node "+node+" --address "+r.address, says)
	}
	line := u.invites("")
	first := join(line, "db-1", orders, "no actions are allowed")
	join(line, "lone", lone, "DISABLED: its redis server stands alone") // before any agent has started
	u.starts(first)
	u.awaits("replictl node list -c orders", "db-1 +HEALTHY")
	line = u.invites("")
	u.starts(join(line, "other", billing, "DISABLED: its redis server is a member of another datastore than that of node db-1"))
	u.starts(join(line, "db-2", copyOfOrders, "has joined cluster orders\n"))
	u.awaits("replictl node list -c orders", `db-2 +HEALTHY.*\nlone .*stands alone.*\nother .*another datastore`)

	u.does("replictl node enable other -c orders; replictl node forget lone -c orders")
	u.awaits("replictl node list -c orders", `db-2 +HEALTHY.*\nother +HEALTHY`)
	u.does("rm .local/share/replicante/lone/repliagent.yaml")
	u.starts(join(strings.TrimSpace(u.does("replictl node invite -c cache 2>/dev/null")), "lone", lone, "has joined cluster cache\n"))
	u.awaits("replictl node list -c cache", `lone +HEALTHY`)
}

func TestJoinFindsTheSentinelAndAsksForTLS(t *testing.T) {
	t.Parallel()
	u := newUser(t)
	u.controlPlane()
	server, sentinel := strconv.Itoa(testenv.FreePort(t)), strconv.Itoa(testenv.FreePort(t))
	const tls = "--port 0 --tls-cert-file db.crt --tls-key-file db.key --tls-ca-cert-file ca.crt --tls-auth-clients no --tls-replication yes --daemonize yes"
	t.Cleanup(func() { _, _ = u.try("kill -9 $(cat server.pid sentinel.pid)") })
	u.does("replicore ca init --dir db-ca; replicore ca issue db --host 127.0.0.1 --dir db-ca\n" +
		"printf 'sentinel monitor orders 127.0.0.1 " + server + " 1\\nrequirepass other\\n' >sentinel.conf\n" +
		testenv.Redis(t) + " " + tls + " --pidfile $HOME/server.pid --tls-port " + server + "\n" +
		testenv.Redis(t) + " sentinel.conf --sentinel " + tls + " --pidfile $HOME/sentinel.pid --tls-port " + sentinel)
	u.awaits("redis-cli --tls --cacert ca.crt -p "+server+" pubsub numsub __sentinel__:hello", `\n1\n`)

	line := u.invites("") + " --node db-1 --allow none --address 127.0.0.1:" + server
	u.fails(line, "uses TLS", "--tls-ca-file")
	u.fails(line+" --tls", "unknown authority", "--tls-ca-file")
	if u.id == nil { // without a separate user, join also finds the Sentinels of other tests
		line += " --sentinel 127.0.0.1:" + sentinel
	}
	u.fails(line+" --tls-ca-file ca.crt", "NOAUTH", "--sentinel-password-file")
	u.does("echo other >sentinel.pw")
	u.fails(line+" --tls-ca-file ca.crt --sentinel-password-file sentinel.pw --sentinel-name mistyped", "name in Sentinel is wrong", "--sentinel-name")
	u.starts(u.answers(line, "root certificates", "ca.crt", "certificate for the agent", "", "User in Sentinel", "", "Password:", "other"))
	u.awaits("replictl node list -c orders", `db-1 +HEALTHY`)
	u.does("cat .local/share/replicante/db-1/repliagent.yaml", "127.0.0.1:"+sentinel, "sentinel.pw", "ca_file: "+u.home+"/ca.crt")
}

func TestARunSurvivesAKillAndARestoreOfAReplicaThatEmbedsItsEtcd(t *testing.T) {
	t.Parallel()
	u := newUser(t)
	initialised, end := u.controlPlane()
	sockets := `ls -l /proc/$(cat last.pid)/fd | grep -o 'socket:.[0-9]*' | tr -dc '0-9\n' | grep -cwFf - <(awk '$4 == "0A" {print $10}' /proc/net/tcp*)`
	if listening := u.does(sockets); listening != "1\n" {
		t.Fatalf("want the replica to listen on one port; got %s", listening)
	}
	u.fails("replicore server --config "+core+"/replicore.yaml --api-listen 127.0.0.1:"+strconv.Itoa(testenv.FreePort(t)), "is in use by process")
	u.fails("replicore store adopt-etcd --config "+core+"/replicore.yaml", "embeds its etcd")

	line := u.invites("")
	for _, node := range []string{"a", "b", "c"} {
		printed := u.does(line + " --driver none --node " + node)
		u.does(`echo "actions: {work: {effect: none, command: [sh, -c, 'echo ` + node + ` >>$HOME/log; until test -e $HOME/go-` + node + `; do sleep 0.1; done']}}" ` +
			">>.local/share/replicante/" + node + "/repliagent.yaml")
		u.starts(printed)
	}
	u.awaits("replictl node list -c orders", `(?s)(HEALTHY.*){3}`)
	u.does(`echo '{apiVersion: replicante.io/v1, kind: Playbook, metadata: {name: work},
		spec: {stages: [{name: work, health: {settle: 0s}, steps: [{name: work, action: work}]}]}}' | tr -d '\t' | replictl apply -f -
		replictl run start work -c orders --yes`)
	u.awaits("cat log", "^a\n$")
	end(os.Kill)
	u.does("mkdir backup; cp " + core + "/core.db{,-wal} backup; touch go-a")
	end = u.starts(initialised)
	u.awaits("cat log", "^a\nb\n$")

	end(os.Kill)
	u.does("rm " + core + "/core.db-shm; cp backup/* " + core + "; touch go-b go-c")
	u.does("replicore ca issue core --host 127.0.0.1 --ttl 1ms --dir " + core + "/ca --out " + core + "/tls") // as if the certificate had expired during a long outage
	u.starts(initialised)
	u.awaits("replictl run get last", `PAUSED(?s:.*)restored`)
	u.does("replictl run resume last")
	u.awaits("replictl run list", "DONE")
	u.awaits("cat log", "^a\nb\nc\n$")

	u.does("replictl auth token revoke $(replictl auth token list | awk '$2 == \"init\" {print $1}')")
	u.does("replicore init", "wrote "+u.home+"/.config/replictl/config.yaml")
	u.awaits("replictl run list", "DONE")
}
