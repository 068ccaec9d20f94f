package cluster

import (
	"context"
	"time"

	"github.com/replicante-io/playbooks/record"
)

// recorder keeps the history of clusters. See history.Recorder for its methods.
type recorder interface {
	Know(n *record.Node)
	Resume(missed time.Duration) (gapEnds bool)
	Observe(before, now *record.Node, late bool)
	Save(ctx context.Context) error
}

type noHistory struct{}

func (noHistory) Know(*record.Node)                 {}
func (noHistory) Resume(time.Duration) bool         { return false }
func (noHistory) Observe(_, _ *record.Node, _ bool) {}
func (noHistory) Save(context.Context) error        { return nil }
