package driver

import (
	"errors"
	"fmt"
	"slices"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/agent"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/record"
)

// NotKnown reports a value that the driver does not understand, although health or a safe stop depends on it. The node becomes
// UNKNOWN. The name is a noun phrase, such as "read_only" or "the state of db-2". The value leaves the node, so it must be no secret.
func (f *Facts) NotKnown(name string, value any) {
	f.Unknown = agent.JoinReasons(f.Unknown, fmt.Sprintf("%s is %.64q, and this version of the agent does not know that value", name, fmt.Sprint(value)))
	f.Status, f.Reasons = wire.StatusUnknown, nil
	f.Degrade(wire.StatusUnknown, reason.From(record.ReasonUnknownValue, errors.New(f.Unknown)))
}

// Knows reports whether a value is one of the known values. If not, it calls NotKnown.
func (f *Facts) Knows(name, value string, known ...string) bool {
	if slices.Contains(known, value) {
		return true
	}
	f.NotKnown(name, value)
	return false
}

// UnknownIn returns an error that names the unknown values that a check finds, or nil.
func UnknownIn(check func(*Facts)) error {
	var f Facts
	check(&f)
	if f.Unknown != "" {
		return errors.New(f.Unknown)
	}
	return nil
}
