package controller_test

import (
	"errors"
	"testing"

	"github.com/replicante-io/playbooks/membership"
	"github.com/replicante-io/playbooks/record"
)

func TestAnOrdinaryUpgradeIsRefusedForAVersionOfAnotherSeries(t *testing.T) {
	withShard(t, restarts, func(s *shard) {
		for _, node := range s.nodes {
			s.publish(node, func(n *membership.Node) {
				n.Kinds, n.StoreVersion = append(n.Kinds, record.ActionPrepareUpgrade, record.ActionUpgrade), "7.0.15"
			})
		}
		start := func(version string) error {
			_, err := s.current.Start(s.t.Context(), record.Request{}, record.RunRequest{Playbook: "builtin.upgrade", Cluster: "c", Params: record.Document{"version": version}})
			return err
		}
		if rejected, _ := errors.AsType[*record.RejectedError](start("7.2.4")); rejected == nil || rejected.Code != record.CodeNoUpgrade {
			t.Errorf("want 7.2.4 refused; got %v", rejected)
		}
		if err := start("7.0.16"); err != nil {
			t.Errorf("want 7.0.16 accepted; got %v", err)
		}
	})
}
