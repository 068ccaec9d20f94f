package store_test

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

// changeLog records what a restore changes.
type changeLog []string

func (l *changeLog) Put(key store.Key, _ any) error {
	*l = append(*l, "+"+strings.Join(key.Parts, "/"))
	return nil
}

func (l *changeLog) Delete(key store.Key) error {
	*l = append(*l, "-"+strings.Join(key.Parts, "/"))
	return nil
}

func compared(t *testing.T, records ...any) *store.Compared {
	tables := map[string]store.Table{"record.Token": store.TableTokens, "record.Binding": store.TableBindings, "record.DisabledNode": store.TableDisabled,
		"record.Enrolment": store.TableEnrolments, "record.ConditionRecord": store.TableConditions}
	c := new(store.Compared)
	for _, r := range records {
		raw, _ := json.Marshal(r)
		if err := c.Add(tables[fmt.Sprintf("%T", r)], func(into any) error { return json.Unmarshal(raw, into) }); err != nil {
			t.Fatal(err)
		}
	}
	return c
}

func TestARestoreGivesBackNoAccessThatTheFormerStoreHadTakenAway(t *testing.T) {
	now := record.Now()
	earlier, later := now.Add(-time.Hour), now.Add(time.Hour)
	token, revoked := record.Token{ID: "t", ExpireTS: later}, record.Token{ID: "t", ExpireTS: later, RevokedTS: &now}
	enrol := record.Token{ID: "t", Kind: record.TokenEnroll, ExpireTS: later}
	invite := record.Token{ID: "t", Kind: record.TokenInvite, Uses: 2, ExpireTS: later}
	used, halfUsed := enrol, invite
	used.LastUseTS, halfUsed.Guests = &now, []record.Guest{{Node: "n"}}
	binding, disabled := record.Binding{ID: "b"}, record.DisabledNode{ClusterID: "c", NodeID: "n", DisabledTS: now}
	first, second := record.Enrolment{ClusterID: "c", NodeID: "n", EnrolledTS: earlier}, record.Enrolment{ClusterID: "c", NodeID: "n", EnrolledTS: now, Replaces: true}
	for name, c := range map[string]struct {
		backup, former []any
		want           []string
		listed         int
	}{
		"nothing has changed":                {[]any{token, binding, disabled, first}, []any{token, binding, disabled, first}, nil, 0},
		"a token was revoked":                {[]any{token}, []any{revoked}, []string{"+t"}, 1},
		"a token was made":                   {nil, []any{token, binding}, nil, 0},
		"a token was made and revoked":       {nil, []any{revoked}, []string{"+t"}, 0},
		"a token for enrolment was used":     {[]any{enrol}, []any{used}, []string{"+t"}, 1},
		"an invitation was used once":        {[]any{invite}, []any{halfUsed}, []string{"+t"}, 0},
		"a binding was deleted":              {[]any{binding}, nil, []string{"-b"}, 1},
		"a node was disabled":                {[]any{first}, []any{first, disabled}, []string{"+c/n"}, 1},
		"a node's machine was replaced":      {[]any{first}, []any{second}, []string{"+c/n"}, 1},
		"the backup is the newer of the two": {[]any{revoked, second, disabled}, []any{token, first}, nil, 0},
		"hooks have heard of findings":       {nil, []any{record.ConditionRecord{Condition: record.Condition{Cluster: "c"}}}, []string{"+c"}, 0},
	} {
		var result store.Restored
		var got changeLog
		err := result.Reconcile(&got, compared(t, c.backup...), compared(t, c.former...), now)
		if l := result.Logins; err != nil || !slices.Equal(got, c.want) || len(l.Tokens)+len(l.Bindings)+len(l.Nodes) != c.listed {
			t.Errorf("%s: want the changes %q, and %d logins listed; got %q, %+v, %v", name, c.want, c.listed, got, l, err)
		}
	}

	result, got := store.Restored{Unread: store.ErrNoFormerStore}, changeLog{}
	if err := result.Reconcile(&got, compared(t, token, used, binding), nil, now); err != nil || len(got) > 0 || len(result.Logins.Tokens) != 1 || len(result.Logins.Bindings) != 1 {
		t.Errorf("want the valid logins listed, and nothing changed; got %+v, %q, %v", result.Logins, got, err)
	}
}
