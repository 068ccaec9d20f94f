package main

import (
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/cmd/replictl/internal/exit"
	"github.com/replicante-io/playbooks/record"
)

func TestUndeliveredNotificationsAreShownAndRetried(t *testing.T) {
	d := newOperator(t)
	d.ok("apply", "-f", d.file)
	runs := make([]string, 2)
	for i := range runs {
		runs[i] = read[record.Run](t, d.ok("run", "start", "restart", "--cluster", "demo", "-o", "json")).ID
		d.GiveUp(runs[i], "chat", "it answers 404 Not Found: no_\x1bservice")
	}
	out := d.ok("notify", "list", "chat")
	if !strings.Contains(out, runs[0]) || strings.Count(out, "UNDELIVERED") != 2 || !strings.Contains(out, `404 Not Found: no_\x1bservice`) {
		t.Errorf("listed are\n%s", out)
	}
	d.ok("notify", "retry", "chat", runs[0])
	if out := d.ok("notify", "list"); strings.Count(out, "UNDELIVERED") != 1 || strings.Count(out, "TRYING") != 1 {
		t.Errorf("after one retry:\n%s", out)
	}
	if out := d.ok("notify", "retry", "chat"); !strings.Contains(out, runs[0]) || !strings.Contains(out, runs[1]) {
		t.Errorf("retried are\n%s", out)
	}
	if out := d.ok("notify", "list"); strings.Contains(out, "UNDELIVERED") {
		t.Errorf("after all retries:\n%s", out)
	}
	d.fails(exit.Error, "hook pager has no pending events", "notify", "retry", "pager")
	d.fails(exit.Usage, "HOOK is missing: the name of a hook", "notify", "retry")
	if out := d.ok("__complete", "notify", "retry", ""); !strings.Contains(out, "chat") {
		t.Errorf("completed: %s", out)
	}
}

func TestATestOfAHookPrintsTheReceiversAnswer(t *testing.T) {
	d := newOperator(t)
	server := "--server=" + d.Serve("core-1", withHooks(record.HookState{Name: "chat"}, record.HookState{Name: "archived"})).URL
	if out := d.ok("notify", "test", "chat", server); !strings.Contains(out, "200 OK") {
		t.Errorf("want the answer; got\n%s", out)
	}
	if got := d.run("notify", "test", "archived", server); got.code != exit.Error || !strings.Contains(got.out, "410 Gone") {
		t.Errorf("want a failure with the answer; got %+v", got)
	}
	d.fails(exit.Error, "its hooks are: chat, archived", "notify", "test", "pager", server)
}
