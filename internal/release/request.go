package release

import (
	"fmt"

	"github.com/replicante-io/playbooks/record"
)

// namesServer reports whether a requested version can be compared with the server's. A user may also upgrade the server's manager.
func (r Release) namesServer(asked string) bool {
	return Plain(asked) != "" && Plain(r.Version) != "" && Numbers(asked)[0] >= r.product().Oldest
}

// Lacks reports whether a server is known not to run a requested version. Either version may be abbreviated, or be that of a package.
func (r Release) Lacks(asked string) bool {
	return r.namesServer(asked) && !Matches(r.Version, asked) && !Matches(asked, r.Version)
}

// CheckMinor returns why an upgrade within the release series cannot bring a server to a requested version, or nil. It leaves an unknown
// product to its user.
func (r Release) CheckMinor(asked string) *record.Reason {
	p, next := r.product(), r.At(asked)
	if p.ID == "" || !r.namesServer(asked) || !r.OtherSeries(next) {
		return nil
	}
	why := &record.Reason{Cause: fmt.Sprintf("it runs %s, and version %s is of another release series", r, asked), Advice: "use builtin.upgrade-series"}
	if step := r.CheckStep(r.Version, asked); step != nil {
		why.Cause, why.Advice = why.Cause+"; "+step.Cause, step.Advice
	}
	return why
}
