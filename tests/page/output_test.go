//go:build integration

package page_test

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/cdproto/browser"
	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"github.com/replicante-io/playbooks/tests/testenv"
	"github.com/replicante-io/playbooks/tests/wait"
)

// outputPlaybook has one batch. Nodes with a real agent run upgradeScript, and simulated nodes print a counter.
const outputPlaybook = `apiVersion: replicante.io/v1
kind: Playbook
metadata: {name: upgrade}
spec:
  stages:
    - name: upgrade
      batch: 100%
      max_unavailable: 100%
      health: none
      steps:
        - {name: count, action: agent.replicante.io/test.loop, args: {count: 3, delay: 10ms}}
        - {name: upgrade, action: external.agent.replicante.io/upgrade, when: 'node.id.startsWith("db-17")', args: {password: "${secret('admin')}"}}
`

// upgradeScript waits for the files that the test makes in its directory.
const upgradeScript = `await() { until [ -e "$(dirname "$0")/$1" ]; do sleep 0.02; done; }
echo "logging in with $REPLICANTE_ARG_PASSWORD"
await more
seq -f 'unpacking file %g' 3000
printf '\033[32m%0300d\033[0m\n' 7
echo 'warning: the disk is nearly full' >&2
await fail
echo 'no space left on device' >&2
exit 3
`

// startUpgradeAgent starts a repliagent for a node of the cluster demo. The agent opens no port, and keeps its files in dir.
func startUpgradeAgent(t *testing.T, in *installation, node, dir string) (stop func()) {
	t.Helper()
	issue := exec.Command(filepath.Join(testenv.Programs(t), "replicore"), "ca", "issue", "demo/"+node, "--node", "--host", "127.0.0.1", "--dir", filepath.Join(in.Data, "ca"), "--out", dir)
	if out, err := issue.CombinedOutput(); err != nil {
		t.Fatalf("want a certificate; got %v\n%s", err, out)
	}
	config := fmt.Sprintf("node: {id: %s, cluster: demo}\napi: {listen: none}\nreplicas: ['%s']\ndata_dir: %[3]s/data\n"+
		"tls: {cert_file: %[3]s/demo-%[1]s.crt, key_file: %[3]s/demo-%[1]s.key, ca_file: %[3]s/ca.crt}\n"+
		"actions: {upgrade: {command: [sh, %[3]s/upgrade.sh], secrets: [admin]}}\nsecrets: {admin: {file: %[3]s/admin}}\n", node, in.url(""), dir)
	for name, text := range map[string]string{"agent.yaml": config, "upgrade.sh": upgradeScript, "admin": "swordfish"} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	agent := testenv.NewProgram(t, filepath.Join(dir, "agent.log"), filepath.Join(in.Programs, "repliagent"), "--config", filepath.Join(dir, "agent.yaml"))
	stop = func() { in.Must(agent.Terminate(time.Minute)) }
	t.Cleanup(stop)
	wait.ForText(t, node, func() string { return in.Do("node", "list") })
	return stop
}

// clickFirstCell opens the first node of the grid.
func clickFirstCell(tab *tab) {
	tab.t.Helper()
	tab.clicks++
	tab.await("the nodes are drawn", "document.querySelector('.grid canvas').width > 300")
	opened := func() bool { return eval[bool](tab, "location.search.includes('node=db-17')") }
	wait.Until(tab.t, "the first node is open", func() bool { // the grid may move just then
		if !opened() {
			at := eval[[]float64](tab, `(() => { const e = document.querySelector('.grid canvas'); e.scrollIntoView({block: 'center'})
				const r = e.getBoundingClientRect(); return [r.left + 20, r.top + 10] })()`)
			tab.do(chromedp.MouseClickXY(at[0], at[1]))
		}
		return opened()
	})
}

// The operator reaches the output in two clicks.
// The test then searches, wraps and downloads the output, and shows it beside the rest of the batch.
func TestAnOperatorSeesWhyANodeFailsWhileItsCommandRuns(t *testing.T) {
	t.Parallel()
	dir, node := t.TempDir(), longName("db-17")
	in := install(t)
	stopAgent := startUpgradeAgent(t, in, node, dir)
	write := func(name, text string) string {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	in.Do("apply", "-f", write("playbook.yaml", outputPlaybook))
	run := runOf(t, in.Do("run", "start", "upgrade", "-o", "json")).ID
	tab := openTab(t, openBrowser(t), in.link())
	tab.size(1440, 900)
	shoot := func(name string) {
		if shots := os.Getenv("OUTPUT_SHOTS"); shots != "" {
			tab.shoot(filepath.Join(shots, name+".png"))
		}
	}
	const box = "document.querySelector('aside details[open] .output')"
	shows := func(text string) {
		t.Helper()
		tab.await("the panel shows "+text, box+".textContent.includes("+quote(text)+")")
	}
	isVisible := func(element string) string {
		return "((box, e) => e.bottom <= box.bottom && e.bottom > box.top)(" + box + ".getBoundingClientRect(), " + element + ".getBoundingClientRect())"
	}

	tab.inClicks(2, func() {
		tab.click("upgrade")
		clickFirstCell(tab)
		shows("logging in with ***")
	})
	write("more", "")
	shows("0007\nwarning: the disk is nearly full")
	tab.await("the last line is visible", isVisible(box+".lastElementChild"))
	shoot("panel")
	tab.checkWidths("the panel with output")

	tab.clickOn("the search", "document.querySelector('aside [type=search]')")
	tab.press("FILE 123")
	tab.awaitText("1 of 11")
	tab.await("the first match is visible", isVisible(box+".querySelector('mark.present')"))
	tab.press(kb.Enter)
	tab.awaitText("2 of 11")
	tab.await("the second match is visible", isVisible(box+".querySelector('mark.present')"))
	shoot("search")
	tab.checkWithAxe("the panel with output")
	tab.press(kb.Escape)
	tab.click("Follow")
	tab.click("Wrap")
	tab.await("the long line is not broken", box+".scrollWidth > 2000")
	tab.click("Wrap")
	tab.await("the long line is broken", box+".scrollWidth === "+box+".clientWidth")

	tab.click("Output of its batch")
	const columns = "[...document.querySelectorAll('.output-columns .output')]"
	tab.awaitText("nodes 1–8 of 13")
	tab.await("each node has its column", columns+".filter((e) => e.textContent.includes('count 3 of 3')).length === 8")
	write("fail", "")
	tab.await("the column is live", columns+"[0].textContent.includes('failed: exit code 3')")
	shoot("batch")
	tab.checkWidths("the output of a batch")
	tab.dark(true)
	tab.checkWithAxe("the output of a batch")
	tab.click("Next")
	tab.await("the other nodes have their columns", columns+".filter((e) => e.textContent.includes('count 3 of 3')).length === 5")
	shoot("batch-dark")
	tab.click("Hide output")

	tab.visit(in.url("/runs/" + run + "?node=" + node))
	shows("no space left on device")
	downloads := t.TempDir()
	if _, err := chromedp.Call(tab.ctx, browser.SetDownloadBehavior, browser.SetDownloadBehaviorParams{Behavior: "allow", DownloadPath: downloads}); err != nil {
		t.Fatal(err)
	}
	tab.click("Download")
	wait.Until(t, "the whole output is downloaded", func() bool {
		saved, _ := os.ReadFile(filepath.Join(downloads, node+"-upgrade-upgrade-1.log"))
		return strings.HasPrefix(string(saved), "logging in with ***\n") && strings.HasSuffix(string(saved), "no space left on device\n")
	})

	stopAgent()
	tab.visit(in.url("/runs/" + run + "?node=" + node))
	tab.awaitText("this is what the run has stored")
	shows("no space left on device")
	tab.size(390, 800)
	shoot("phone")
}
