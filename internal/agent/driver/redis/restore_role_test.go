package redis

import (
	"errors"
	"testing"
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
