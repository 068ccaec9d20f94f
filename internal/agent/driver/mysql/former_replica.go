package mysql

import (
	"context"
	"slices"

	"github.com/replicante-io/playbooks/internal/agent/driver"
)

const followAgain = "make it a replica again; if its data is gone, first load a copy from the primary"

// askFormerSource collects the evidence about a server without a source. It returns nil unless the server was last seen as a replica.
func (m *mysql) askFormerSource(ctx context.Context, a *answers) (*driver.FormerReplica, error) {
	own, was := a.Own, m.history.source
	if was.Address == "" {
		return nil, nil
	}
	counters, err := own.query(ctx, "SHOW GLOBAL STATUS WHERE variable_name IN ('Com_insert', 'Com_insert_select', 'Com_update', 'Com_update_multi', "+
		"'Com_delete', 'Com_delete_multi', 'Com_replace', 'Com_replace_select', 'Com_load')")
	if err != nil {
		return nil, err
	}
	return &driver.FormerReplica{Source: was.Address, Upstream: m.askUpstream(ctx, own, was.Address), Detached: was.StartID == own.startID(),
		Written:  slices.ContainsFunc(counters, func(row fields) bool { return row.number("value") > 0 }),
		Writable: !own.isReadOnly(), HasReplicas: len(a.Replicas) > 0}, nil
}

// askUpstream follows the chain that begins at a server's former source.
func (m *mysql) askUpstream(ctx context.Context, own *server, address string) driver.Upstream {
	ctx, cancel := driver.PeerContext(ctx)
	defer cancel()
	for range longestChain + 1 {
		switch r := m.askServer(ctx, address); {
		case r.err() != nil || r.Server.unsupported() != "":
			return driver.UpstreamUnclear
		case r.Server.identity() == own.identity() || r.Server.follows(own.id()):
			return driver.UpstreamFollows
		case r.Server.link() != nil:
			address = r.Server.sourceAddress()
		case r.Server.isReadOnly():
			return driver.UpstreamUnclear
		default:
			return driver.UpstreamWritable
		}
	}
	return driver.UpstreamUnclear
}

// noteSource remembers the source of a replica until the server has certainly become a primary.
func (h *history) noteSource(a answers) {
	switch {
	case a.Own.link() != nil:
		h.source = driver.Source{Address: a.Own.sourceAddress(), StartID: a.Own.startID()}
	case a.Own.isClustered() || a.Former != nil && a.Former.Promoted():
		h.source = driver.Source{}
	}
}
