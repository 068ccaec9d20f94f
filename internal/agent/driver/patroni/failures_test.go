//go:build outside

package patroni

import (
	"io"
	"net/http"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/driver/statustest"
	"github.com/replicante-io/playbooks/tests/drivertest"
	"github.com/replicante-io/playbooks/tests/wait"
)

// interceptor sits between a driver and Patroni. It passes each POST request to the carry() callback, which decides whether to
// forward the request.
type interceptor struct {
	onward http.RoundTripper
	carry  func(send func() (*http.Response, error)) (*http.Response, error)
}

func (l interceptor) RoundTrip(request *http.Request) (*http.Response, error) {
	send := func() (*http.Response, error) { return l.onward.RoundTrip(request) }
	if request.Method != http.MethodPost {
		return send()
	}
	return l.carry(send)
}

// driverBehind returns a driver whose commands are intercepted by the carry() callback.
func (n *node) driverBehind(carry func(send func() (*http.Response, error)) (*http.Response, error)) statustest.Watcher {
	w := n.driver()
	client := w.Driver.(*patroni).api.client
	client.Transport = interceptor{client.Transport, carry}
	return w
}

func (n *node) driverWithWrongPassword() statustest.Watcher {
	c := n.config()
	c.Password = "wrong"
	return statustest.Open(n.lab.T, Kind, c)
}

func (l *lab) wantPrimary(n *node) {
	l.Helper()
	if now := l.Primaries(l.Context()); len(now) != 1 || now[0] != n.Server {
		l.Fatalf("want %s as the only primary; got %v", n.Name, now)
	}
}

func TestASwitchoverThatFailsIsReported(t *testing.T) {
	t.Parallel()
	inVersions(t, func(t *testing.T, major int) {
		l, ctx := newLab(drivertest.NewLab(t), major, "", "", ""), t.Context()
		first, second := l.members[0], l.members[1]
		ready := func() {
			wait.For(t, "a hand-over can begin", func() error { return first.driver().Driver.(driver.Switcher).CheckHandOver(ctx) })
		}

		t.Log("the password is wrong")
		ready()
		notes := statustest.Notes{}
		statustest.Fails(t, first.driverWithWrongPassword().HandOver(ctx, notes), "switch over to pg-2", "401")
		l.Must(first.driver().Finish(ctx, notes))

		t.Log("the candidate hangs after it was chosen")
		statustest.Fails(t, first.driverBehind(func(send func() (*http.Response, error)) (*http.Response, error) {
			defer second.Freeze()()
			return send()
		}).HandOver(ctx, notes), "switch over to pg-2", "no good candidates")
		l.wantPrimary(first)

		t.Log("the request is lost, and the time for a switchover to begin passes")
		ready()
		statustest.Fails(t, first.driverBehind(func(func() (*http.Response, error)) (*http.Response, error) {
			notes[noteAsked] = time.Now().Add(-time.Hour).Format(time.RFC3339)
			return nil, io.ErrUnexpectedEOF
		}).HandOver(ctx, notes), "switch over to pg-2", "unexpected EOF")
		l.wantPrimary(first)

		t.Log("only the answer is lost")
		l.Must(first.driverBehind(func(send func() (*http.Response, error)) (*http.Response, error) {
			answer, err := send()
			l.Must(err)
			l.Must(answer.Body.Close())
			return nil, io.ErrUnexpectedEOF
		}).HandOver(ctx, notes))
		l.wantPrimary(second)
	})
}

func TestALeaderThatHasLostItsStoreHasNotHandedOver(t *testing.T) {
	t.Parallel()
	inVersions(t, func(t *testing.T, major int) {
		l := newLab(drivertest.NewLab(t), major, "", "", "")
		top := l.members[0].driver()
		top.Await("may hand over", func(f driver.Facts) bool { return statustest.Free(f) && f.HandOverMode == driver.CanHandOver })
		l.store.Kill()
		top.Await("is demoted", func(f driver.Facts) bool { return f.Role == "SECONDARY" })
		failsWith(t, "its DCS", handOver(top))

		l.Must(l.store.Start())
		l.members[1].driver().Await("has a leader again", statustest.Free)
		l.Must(top.HandOver(t.Context(), statustest.Notes{})) // must succeed no matter which member was elected
		l.wantPrimary(l.members[1])
	})
}

func TestARestartThatFailsIsReported(t *testing.T) {
	t.Parallel()
	inVersions(t, func(t *testing.T, major int) {
		l := newLab(drivertest.NewLab(t), major, "", "")
		only := l.members[0]
		seen := only.driver()
		restart := func(w statustest.Watcher) error { return w.Driver.(driver.Restarter).Restart(t.Context()) }
		seen.Await("is healthy", statustest.Free)
		statustest.Fails(t, restart(only.driverWithWrongPassword()), "restart by Patroni", "401")
		statustest.Fails(t, restart(only.driverBehind(func(func() (*http.Response, error)) (*http.Response, error) {
			return nil, io.ErrUnexpectedEOF
		})), "restart by Patroni", "unexpected EOF")

		t.Log("PostgreSQL does not start again")
		only.configure(`{"postgresql": {"parameters": {"shared_preload_libraries": "no_such_library"}}}`)
		seen.Await("needs a restart", func(f driver.Facts) bool { return f.Attributes["pending_restart"] == true })
		statustest.Fails(t, restart(seen), "restart by Patroni", "restart failed")
	})
}
