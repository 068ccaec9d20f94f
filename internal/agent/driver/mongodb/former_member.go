package mongodb

import (
	"context"
	"errors"
	"slices"

	"github.com/replicante-io/playbooks/internal/agent/driver"
)

// A member that starts without replication.replSetName looks like a standalone server. It is none while its set still lists it.

// membership is what the driver remembers of a member's replica set.
type membership struct {
	Me     string   `json:"me,omitempty"`
	Others []string `json:"others,omitempty"` // the other voters that have data, and so have the driver's user
}

// note updates the memory with the answers of a member.
func (known *membership) note(a answers) {
	if s := newSet(a.View.Config, a.Own.Me); s.self.Host != "" {
		*known = membership{Me: s.self.Host}
		for _, other := range filter(s.others, member.hasData) {
			if other.votes() {
				known.Others = append(known.Others, other.Host)
			}
		}
	}
}

// isStillListed reports whether the former set of a standalone server lists it. The driver forgets a set that has removed the server.
func (m *mongodb) isStillListed(ctx context.Context) bool {
	me := m.membership.Me
	results := driver.Each(m.membership.Others, func(host string) error {
		_, err := readConfig(ctx, m.loggedIn.Get(host), me)
		return err
	})
	listed := slices.Contains(results, nil)
	if !listed && errors.Is(errors.Join(results...), errNotListed) {
		m.membership = membership{}
	}
	return listed
}
