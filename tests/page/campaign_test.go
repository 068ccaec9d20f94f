//go:build integration

package page_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/tests/testenv"
)

// The test selects clusters by label and starts a campaign. One cluster fails, and the test retries it with a fixed playbook.
func TestACampaignIsRunFromThePage(t *testing.T) {
	t.Parallel()
	etcd := testenv.FreeAddress(t)
	in := install(t, "--agents", "1", "--etcd-listen", etcd)
	startFleet(t, "--cluster", "shop", "--clusters", "3", "--nodes", "6", "--etcd", "http://"+etcd)
	in.Do("apply", "-f", "testdata/campaign.yaml")
	tab := openTab(t, openBrowser(t), in.link())

	tab.click("Clusters")
	tab.await("all nodes are healthy", "document.body.innerText.match(/\\t2\\s+all healthy/g).length === 3")
	tab.click("engine=redis")
	tab.awaitText("Clusters 3 of 5")
	if selector := eval[string](tab, "new URLSearchParams(location.search).get('selector')"); selector != "engine=redis" {
		t.Errorf("the address has the selector %q", selector)
	}
	tab.checkWithAxe("clusters")
	tab.click("shop-00001")
	tab.awaitText("at most 1 of its nodes")
	tab.awaitText("nodes.size() >= 1")
	tab.checkWithAxe("a cluster")

	tab.click("Playbooks")
	tab.click("patch-redis")
	tab.awaitText("kind: Campaign")
	tab.click("Start a run")
	tab.awaitText("A pattern of their names")
	tab.awaitText("2 clusters in 1 stage")
	tab.awaitText("demo, shop-00003 (not selected by any stage)")
	tab.awaitText("spare (no nodes)")
	tab.checkWithAxe("the plan")
	tab.click("Start this campaign")
	tab.awaitIn("dialog", "replictl run start patch-redis --revision 1")
	tab.click("Start")
	tab.await("the campaign has stopped", state("paused"))
	id := strings.TrimPrefix(eval[string](tab, "location.pathname"), "/runs/")

	tab.click("failed\tshop-00002")
	tab.await("the run of the cluster", found("aside a", "patch, revision 1"))
	tab.checkWithAxe("the campaign")
	tab.click("patch, revision 1")
	tab.awaitText("Started by stage redis of the campaign patch-redis")
	tab.awaitText("this action always fails")
	tab.click("patch-redis")

	documents, err := os.ReadFile("testdata/campaign.yaml")
	if err != nil {
		t.Fatal(err)
	}
	fixed := filepath.Join(t.TempDir(), "fixed.yaml")
	if err := os.WriteFile(fixed, []byte(strings.Replace(string(documents), "test.fail", "test.success", 1)), 0o600); err != nil {
		t.Fatal(err)
	}
	in.Do("apply", "-f", fixed)
	tab.click("Retry 1 failed")
	tab.click("Use the latest revision")
	tab.awaitText("replictl run retry " + id + " --revision latest")
	tab.click("Retry")
	tab.await("the campaign is done", state("done"))
	if known := in.run(id); known.State != "DONE" || known.Counts["DONE"] != 2 {
		t.Errorf("replictl knows of %+v", known)
	}

	tab.click("Runs")
	tab.await("only the campaign is listed", "document.querySelectorAll('[aria-label^=Runs] tr[data-row]').length === 1")
	tab.click("also the runs that campaigns started")
	tab.await("its children are listed too", "document.querySelectorAll('tr[data-row]').length === 4")
	tab.checkWithAxe("runs")
}
