//go:build integration && soak

package page_test

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/tests/figures"
	"github.com/replicante-io/playbooks/tests/testenv"
)

// sleeper keeps its cluster busy, so that further runs are queued.
const sleeper = `apiVersion: replicante.io/v1
kind: Playbook
metadata: {name: sleeper}
spec:
  stages:
    - {name: wait, batch: 5%, health: none, steps: [{name: wait, sleep: 1h}]}
`

// size is that of an installation. One more cluster, big, has the nodes of a plan or a run.
type size struct{ nodes, clusters, big, schedules int }

// delay is what a user waits for, with samples in milliseconds.
type delay struct {
	what    string
	samples []float64
}

func TestFiguresOfWhatUsersWaitFor(t *testing.T) {
	figures.Wanted(t)
	var small, large []delay
	if !t.Run("small", func(t *testing.T) { small = delays(t, size{nodes: 12, clusters: 3, big: 6, schedules: 100}) }) ||
		!t.Run("large", func(t *testing.T) { large = delays(t, size{nodes: 8000, clusters: 800, big: 2000, schedules: 1000}) }) {
		return
	}
	for i, d := range large {
		figures.Add(t, figures.Compared(d.what+" in a large installation, compared with a small one", "ms", d.samples, small[i].samples))
	}
}

func delays(t *testing.T, s size) (all []delay) {
	etcd := testenv.FreeAddress(t)
	in := install(t, "--etcd-listen", etcd)
	startFleet(t, "--driver", "--etcd", "http://"+etcd, "--cluster", "shop", "--clusters", strconv.Itoa(s.clusters), "--nodes", strconv.Itoa(s.nodes))
	startFleet(t, "--driver", "--etcd", "http://"+etcd, "--cluster", "big", "--nodes", strconv.Itoa(s.big))
	in.AwaitNodes("big", s.big)
	in.Apply(sleeper)
	for first := 0; first < s.schedules; first += 100 {
		var documents []string
		for i := first; i < first+100; i++ {
			documents = append(documents, fmt.Sprintf("apiVersion: replicante.io/v1\nkind: Schedule\nmetadata: {name: s%d}\n"+
				"spec: {playbook: sleeper, cluster: shop-%05d, cron: '%d %d * * %d', time_zone: Europe/Rome}\n", i, i%s.clusters+1, i%60, i%7, i%5))
		}
		in.Apply(strings.Join(documents, "---\n"))
	}

	measure := func(what string, milliseconds func() float64) {
		d := delay{what: what}
		for range figures.Pairs {
			d.samples = append(d.samples, milliseconds())
		}
		all = append(all, d)
	}
	command := func(line string) func() float64 {
		return func() float64 {
			began := time.Now()
			printed := in.Try("", nil, strings.Fields(line)...)
			if printed.Stdout == "" { // the exit code of doctor is the severity of its findings
				t.Fatalf("replictl %s: %+v", line, printed)
			}
			return time.Since(began).Seconds() * 1000
		}
	}
	in.Env = append(in.Env, "RCTL_CLUSTER=")
	measure("`doctor`", command("doctor"))
	measure("`schedule list`", command("schedule list"))
	measure("`plan`", command("plan sleeper -c big"))
	start := command("run start sleeper -c big --yes")
	measure("`run start`", start)
	for range 90 - figures.Pairs {
		start()
	}
	measure("`run start` behind 90 queued runs", start)

	tab := openTab(t, openBrowser(t), in.link())
	tab.awaitText("Queued")
	measure("the page's first screen", func() float64 {
		tab.visit(in.url("/"))
		return eval[float64](tab, `new Promise(function shown(resolve) {
			const wanted = [/big/, /has to end first/, /healthy/]
			wanted.every((text) => text.test(document.body.innerText)) ? resolve(performance.now()) : requestAnimationFrame(() => shown(resolve)) })`)
	})
	return all
}
