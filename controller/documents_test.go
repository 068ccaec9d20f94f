package controller_test

import (
	"context"
	"errors"
	"testing"

	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

// Without this fallback, no playbook could be applied until the last replica is upgraded.
func TestDuringAnUpgradePlaybooksKeepTheDefaultsThatAllReplicasKnow(t *testing.T) {
	h := newInstallation(t, 1, slow)
	upgraded := false
	h.knownToOthers = func(_ context.Context, documents record.Documents) error {
		for _, p := range documents.Playbooks {
			if (p.Spec["defaults"] != nil || p.Spec["newer"] != nil) && !upgraded {
				return &record.RejectedError{Code: record.CodeUnknownFeature}
			}
		}
		return nil
	}
	h.lead()
	defer h.kill()
	apply := func(spec record.Document) (record.Playbook, error) {
		p := record.Playbook{Name: "p", Spec: spec}
		p.SetDigest()
		stored, err := h.current.Apply(t.Context(), record.Documents{Playbooks: []record.Playbook{p}}, &record.RequestRecord{}, nil)
		if err != nil {
			return p, err
		}
		return stored.Playbooks[0], nil
	}
	parsed, err := playbook.Parse("p", []byte("apiVersion: replicante.io/v1\nkind: Playbook\nmetadata: {name: p}\nspec:\n"+slow))
	if err != nil {
		t.Fatal(err)
	}
	text := parsed[0].Document
	for _, c := range []struct {
		upgraded bool
		revision int64
		defaults int
	}{{false, 1, 1}, {false, 1, 1}, {true, 2, playbook.DefaultsNow}} {
		upgraded = c.upgraded
		stored, err := apply(text)
		if err != nil {
			t.Fatal(err)
		}
		spec, err := playbook.Load(stored.Spec)
		if err != nil {
			t.Fatal(err)
		}
		if stored.Revision != c.revision || spec.Defaults != c.defaults {
			t.Errorf("with all replicas upgraded: %t, it is revision %d with defaults %d, not %d with %d", c.upgraded, stored.Revision, spec.Defaults, c.revision, c.defaults)
		}
	}
	if text["defaults"] == nil {
		t.Error("the document of the request has changed")
	}
	upgraded = false
	if _, err := apply(record.Document{"newer": true, "defaults": int64(2)}); !errors.As(err, new(*record.RejectedError)) {
		t.Errorf("a key that others do not know: %v", err)
	}
}
