//go:build outside

package series

import (
	"context"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/drivertest"
)

// block returns the first code block below a heading of a page, with other series in place of the page's 7.0 and 8.0.
func (s *site) block(page, heading, from, to string) string {
	s.Helper()
	text, err := os.ReadFile("../../../docs/" + page + ".md")
	s.must(err)
	found := regexp.MustCompile("(?s)## " + heading + "\n.*?```\\w*\n(.*?)\n```").FindSubmatch(text)
	if found == nil {
		s.Fatalf("want a block below %q in %s", heading, page)
	}
	return strings.NewReplacer("7.0", from, "8.0", to).Replace(string(found[1]))
}

const page = "tasks/upgrade-series"

// addRepository follows the page with the test's own repository.
func (s *site) addRepository(product, series string) {
	line := s.block(page, "Prepare the nodes", "", series)
	s.everywhere(regexp.MustCompile(`'deb .*'`).ReplaceAllString(line, fmt.Sprintf("'deb [trusted=yes] http://10.77.0.1/%s/%s ./'", product, series)))
}

// client is a datastore's usual library.
type client struct {
	write   func(context.Context, int) error
	written func(context.Context) ([]int, error)
}

// whileWriting fails the test if an acknowledged write is missing after the work.
func (s *site) whileWriting(c client, work func()) {
	s.Helper()
	w := drivertest.StartClient(func(ctx context.Context, n int) error {
		time.Sleep(100 * time.Millisecond) // this sleep only saves processor time
		ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
		defer cancel()
		return c.write(ctx, n)
	})
	defer w.Stop()
	awaitWrites := func() {
		before := w.Count()
		patient.Until(s, "writes are acknowledged", func() bool { return w.Count() > before+20 })
	}
	awaitWrites()
	work()
	awaitWrites()
	w.Stop()
	stored := map[int]bool{}
	patient.For(s, "the writes can be read", func() error {
		ctx, cancel := context.WithTimeout(s.Context(), time.Minute)
		defer cancel()
		numbers, err := c.written(ctx)
		for _, n := range numbers {
			stored[n] = true
		}
		return err
	})
	if lost := w.Lost(stored, func(time.Time) bool { return false }); len(lost) > 0 {
		s.Fatalf("want no acknowledged write lost; got %d of %d: %v", len(lost), w.Count(), lost)
	}
	s.Logf("%d writes were acknowledged, and %d failed; the longest pause was %s", w.Count(), len(w.Errors()), w.LongestPause().Round(time.Millisecond))
}

// upgrade follows the page's commands, and returns the run's last line. The first node's agent and replicore are killed during its
// upgrade. Then a later replica does not start, until the test repairs it and retries the run.
func (s *site) upgrade(from, to, noReturn string) (lastLine string) {
	s.Helper()
	plan, start, _ := strings.Cut(s.block(page, "Plan and run it", from, to), "\n")
	s.want(s.show(s.core, plan), ": ready", "point of no return", noReturn)
	var planned record.Plan
	s.read(&planned, strings.TrimPrefix(plan, "replictl "))
	old := slices.DeleteFunc(planned.Stages[2].Batches, func(b record.PlanBatch) bool { return strings.HasPrefix(s.version(b.Nodes[0].Node), to+".") })
	first, second := s.node(old[0].Nodes[0].Node), s.node(old[1].Nodes[0].Node)

	s.do(second, "touch /run/refuse-store")
	s.do(s.core, strings.Replace(start, "--wait", "--yes -p first_settle=2s -p settle=1s", 1))
	patient.Until(s, "the first node is upgrading", func() bool {
		var nodes []record.RunNode
		s.read(&nodes, "run nodes last")
		return slices.ContainsFunc(nodes, func(n record.RunNode) bool {
			return n.State == record.NodeFailed || slices.ContainsFunc(n.Actions, func(a record.Action) bool { return a.Kind == record.ActionUpgradeSeries })
		})
	})
	s.do(first, "systemctl kill -s KILL --kill-who main repliagent")
	s.do(s.core, "systemctl kill -s KILL --kill-who main replicore; until replictl run get last >/dev/null 2>&1; do sleep 1; done")
	s.want(s.show(s.core, "replictl run watch last --wait-timeout 12m | tail -n 40"), "FAILED", second.Name, "ExecStartPre has failed")
	s.wantRun(record.RunFailed)

	s.do(second, "rm /run/refuse-store")
	printed, _ := s.try(s.core, "replictl run retry last --wait --wait-timeout 12m 2>&1")
	s.Log(printed)
	s.wantRun(record.RunDone)
	for _, m := range s.nodes {
		s.want(s.version(m.Name), to+".")
	}
	return printed[strings.LastIndexByte(printed, '\n')+1:]
}

func (s *site) version(node string) string {
	var n record.Node
	s.read(&n, "node get "+node+" -c orders")
	return n.StoreVersion
}

// commandIn returns the command that finalizes, and checks that doctor has it too.
func (s *site) commandIn(lastLine string) string {
	s.Helper()
	found := regexp.MustCompile(`To finalize the upgrade, run [^:]*: (.*)$`).FindStringSubmatch(lastLine)
	if found == nil {
		s.Fatalf("want the command that finalizes in the last line; got %s", lastLine)
	}
	s.await("doctor -c orders", found[1], true)
	return found[1]
}

const notFinalized = "the last upgrade is not finalized"
