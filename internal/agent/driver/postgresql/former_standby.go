package postgresql

import (
	"context"
	"slices"

	"github.com/replicante-io/playbooks/internal/agent/driver"
)

const followAgain = "make it a standby again with pg_basebackup -R, which replaces that data"

// formerSource is what the driver remembers of a standby, until the server has certainly become a primary.
type formerSource struct {
	driver.Source
	Timeline int `json:"timeline,omitempty"` // that of its primary; 0 if unknown
}

// note updates the memory after a status check.
func (s *formerSource) note(a *answers) {
	switch {
	case a.Own == nil:
	case len(a.Chain) > 0:
		*s = formerSource{driver.Source{Address: a.Chain[0].Address, StartID: a.Own.Started}, a.Chain[len(a.Chain)-1].Timeline}
	case a.Own.Standby && len(a.Own.upstreams()) > 0:
		s.Source = driver.Source{Address: a.Own.upstreams()[0], StartID: a.Own.Started}
	case a.Former != nil && a.Former.Promoted():
		*s = formerSource{}
	}
}

// writtenQuery tells whether a row was written. Replayed WAL does not count in these statistics, and a base backup does not copy them.
const writtenQuery = "SELECT coalesce(sum(tup_inserted + tup_updated + tup_deleted), 0) > 0 FROM pg_stat_database"

// askFormerSource collects the evidence about a server that is not in recovery. It returns nil unless the server was last seen as a standby.
// A promotion begins a new timeline, whereas a start without standby.signal does not.
func (p *postgresql) askFormerSource(ctx context.Context, own *server) (*driver.FormerReplica, error) {
	was := p.source
	if was.Address == "" {
		return nil, nil
	}
	written, err := p.own().Run(ctx, writtenQuery)
	if err != nil {
		return nil, err
	}
	return &driver.FormerReplica{Source: was.Address, Upstream: p.askUpstream(ctx, own, was.Address),
		Detached: was.StartID == own.Started || was.Timeline > 0 && own.Timeline > was.Timeline,
		Written:  string(written) == "t", Writable: !own.ReadOnly, HasReplicas: len(own.standbys()) > 0}, nil
}

// askUpstream follows the chain that begins at a server's former source.
func (p *postgresql) askUpstream(ctx context.Context, own *server, address string) driver.Upstream {
	ctx, cancel := driver.PeerContext(ctx)
	defer cancel()
	source, err := readServer(ctx, p.servers.Get(address))
	if err != nil {
		return driver.UpstreamUnclear
	}
	chain := []*server{source}
	if source.Standby {
		chain, _ = p.chainAbove(ctx, source) // after an error, the chain is empty
	}
	switch {
	case slices.ContainsFunc(chain, own.is):
		return driver.UpstreamFollows
	case len(chain) == 0 || chain[len(chain)-1].ReadOnly:
		return driver.UpstreamUnclear
	}
	return driver.UpstreamWritable
}
