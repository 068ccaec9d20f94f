package pg

import (
	"maps"
	"testing"
)

func TestASuccessorDropsOnlyWhatThePrimaryDoes(t *testing.T) {
	with := func(changes values) PrimarySettings {
		all := values{"archive_mode": "off", "synchronous_commit": "on", "default_transaction_read_only": "off"}
		maps.Copy(all, changes)
		return PrimarySettings{Values: all}
	}
	archives := values{"archive_mode": "on", "archive_command": "cp %p /a"}
	for _, row := range []struct {
		primary, successor values
		managed            bool
		want               string
	}{
		{nil, archives, false, ""},
		{archives, nil, false, "archive_mode"},
		{archives, values{"archive_mode": "always", "archive_command": "cp %p /b"}, false, ""},
		{archives, values{"archive_mode": "on", "archive_library": "basic_archive"}, false, ""},
		{archives, values{"archive_mode": "on"}, false, "archive_command"},
		{archives, values{"archive_mode": "on", "archive_command": "/bin/true"}, false, "archive_command"},
		{values{"archive_mode": "on", "archive_command": "true"}, nil, false, ""},
		{values{"synchronous_standby_names": "*"}, nil, false, "synchronous_standby_names"},
		{values{"synchronous_standby_names": "pg-2"}, nil, true, ""},
		{nil, values{"synchronous_commit": "local"}, true, "synchronous_commit"},
		{nil, values{"synchronous_commit": "local"}, false, ""},
		{nil, values{"default_transaction_read_only": "on"}, false, "default_transaction_read_only"},
	} {
		got := ""
		for _, duty := range with(row.primary).DroppedBy(with(row.successor), row.managed) {
			got += duty.Setting
		}
		if got != row.want {
			t.Errorf("%+v: got %q", row, got)
		}
	}
	givingUp := with(archives)
	if givingUp.ModePending = true; givingUp.After(new(Prediction)).HasDuties(false) {
		t.Error("want no duty that the primary's next start ends")
	}
}
