package driver

import (
	"testing"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/record"
)

func TestAChangeAgainstTheMembersIsAHarmOnlyWhileTheServerAgreesWithThem(t *testing.T) {
	agreements := []Agreement{{Kind: record.HarmAgainstData, Settings: []string{"layout.*"}, Effect: "it would not open its data", Way: "copy it anew"},
		{Kind: record.HarmAgainstMembers, Settings: []string{"name"}, Effect: "it would not rejoin"}}
	for _, c := range []struct {
		status string
		mode   HandOverMode
		want   int
	}{{wire.StatusHealthy, CanHandOver, 2}, {wire.StatusUnhealthy, CanHandOver, 1}, {wire.StatusHealthy, Alone, 1}} {
		var p Prediction
		p.Changes = []record.SettingChange{{Name: "layout.flat", Before: "true", After: "false", File: "/a.conf", Line: 3}, {Name: "name", Hidden: true}, {Name: "size", After: "2"}}
		var f Facts
		f.Status, f.HandOverMode = c.status, c.mode
		p.JudgeAgreements(f, agreements...)
		const want = "It would start with layout.flat false in place of true (line 3 of /a.conf), so it would not open its data. Undo that change. Copy it anew."
		if len(p.Harms) != c.want || p.Harms[0].Cause+" "+p.Harms[0].Advice != want {
			t.Errorf("%+v: got %+v", c, p.Harms)
		}
	}
}
