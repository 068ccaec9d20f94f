//go:build outside

package kafka

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/drivertest"
)

func TestControllersAreFoundWithoutAUsableRegistration(t *testing.T) {
	t.Parallel()
	l := &lab{Lab: drivertest.NewLab(t), version: wildcards}
	members := []record.Member{{ID: "1", Address: fmt.Sprint("127.0.0.1:", l.Port())}, {ID: "2", Address: fmt.Sprint("127.0.0.1:", l.Port())}}
	var drivers []driver.Driver
	for _, m := range members {
		file := l.WriteFile(m.ID+".properties", fmt.Sprintf("node.id=%s\nprocess.roles=controller\ncontroller.listener.names=CONTROLLER\n"+
			"listeners=CONTROLLER://%s\ncontroller.quorum.voters=1@%s,2@%s\ncontroller.quorum.fetch.timeout.ms=8000\nlog.dirs=%s/data-%[1]s\n",
			m.ID, strings.Replace(m.Address, "127.0.0.1", "0.0.0.0", 1), members[0].Address, members[1].Address, l.Dir))
		l.format(file, "--release-version", "3.6")
		l.Server(&drivertest.Server{Name: "kafka-" + m.ID, Command: l.java("kafka.Kafka", file)})
		drivers = append(drivers, l.open(m.Address, ""))
	}
	check := func(marks int) (active *kafka) {
		for i, d := range drivers {
			f := l.await(d, "the controller knows its peer", func(f driver.Facts) bool {
				return free(f) && f.StoreID == members[i].ID && len(f.Marks) == marks && slices.Equal(f.Members, members)
			})
			if f.Side != nil && f.Side.Size == 2 {
				active = d.(*kafka)
			}
		}
		if active == nil {
			t.Fatal("want a side of two controllers; got none")
		}
		return active
	}
	active := check(0)

	t.Log("with a newer metadata.version, the controllers register 0.0.0.0")
	l.until("metadata.version is 3.8", func(ctx context.Context) error {
		request := kmsg.NewPtrUpdateFeaturesRequest()
		request.FeatureUpdates = []kmsg.UpdateFeaturesRequestFeatureUpdate{{Feature: "metadata.version", MaxVersionLevel: 20, UpgradeType: 1}}
		answer, err := request.RequestWith(ctx, active.own())
		if err != nil {
			return err
		}
		return refusal("UpdateFeatures", answer.ErrorCode, answer.Results[0].ErrorCode)
	})
	check(1)
	request := kmsg.NewPtrDescribeClusterRequest()
	request.EndpointType = 2
	if answer, err := request.RequestWith(t.Context(), active.own()); err != nil || answer.Brokers[0].Host != "0.0.0.0" {
		t.Errorf("want this version to register 0.0.0.0; got %+v, %v", answer, err)
	}
}
