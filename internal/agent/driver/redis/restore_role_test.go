package redis

import (
	"context"
	"errors"
	"net/netip"
	"syscall"
	"testing"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/supervisor"
)

func TestARoleIsRestoredOnlyIfTheSentinelsAgree(t *testing.T) {
	view := func(host, epoch, flags string) sentinelView {
		return sentinelView{named: host + ":1", group: &group{Sentinels: make([]fields, 2),
			Primary: fields{"ip": host, "port": "1", "config-epoch": epoch, "flags": flags}}}
	}
	agrees, silent := view("new", "2", "master"), sentinelView{err: errors.New("no answer")}
	promoted := view("old", "2", "master,failover_in_progress")
	promoted.named = agrees.named
	for name, c := range map[string]struct {
		second, third sentinelView
		want          bool
	}{
		"one is silent":                         {agrees, silent, true},
		"two are silent":                        {silent, silent, false},
		"one has another name for the primary":  {view("alias", "2", "master"), silent, true},
		"one is behind":                         {agrees, view("old", "1", "master"), true},
		"two are behind":                        {view("old", "1", "master"), view("old", "1", "master"), false},
		"one knows a later failover":            {agrees, view("other", "3", "master"), false},
		"one is choosing a successor":           {agrees, view("new", "2", "master,failover_in_progress"), false},
		"one has lost the primary":              {agrees, view("new", "2", "master,s_down"), false},
		"one is finishing the earlier failover": {promoted, silent, true},
	} {
		isPrimary := func(address string) bool { return address == "new:1" || address == "alias:1" }
		if got := agreeOnPrimary([]sentinelView{agrees, c.second, c.third}, isPrimary); got != c.want {
			t.Errorf("%s: want %t; got %t", name, c.want, got)
		}
	}
}

// containerNetwork knows one running container.
type containerNetwork struct{ supervisor.Host }

func (containerNetwork) Lookup(_ context.Context, name string) (netip.Addr, error) {
	if name == "redis-1" || name == "192.0.2.1" {
		return netip.MustParseAddr("192.0.2.1"), nil
	}
	return netip.Addr{}, syscall.ECONNREFUSED
}

func TestASourceIsResolvedInTheNetworkOfTheServer(t *testing.T) {
	r := &redis{config: driver.Config{Host: containerNetwork{}}}
	members := r.endpoints(t.Context(), "192.0.2.1:6379", "stopped:6379")
	for source, want := range map[string]bool{"redis-1:6379": false, "stopped:6379": false, "other:6379": true} {
		if got := isForeign(r.endpoints(t.Context(), source), members); got != want {
			t.Errorf("%s: want foreign to be %t; got %t", source, want, got)
		}
	}
}
