//go:build outside

package kafka

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/drivertest"
)

// WrittenOn relies on the lists of in-sync replicas, because only a partition's leader serves consumers.
func (l *lab) WrittenOn(ctx context.Context, s *drivertest.Server) (map[int]bool, error) {
	id := slices.Index(l.Servers, s) + 1
	request := kmsg.NewPtrMetadataRequest()
	answer, err := request.RequestWith(ctx, l.client.Broker(id))
	if err != nil { // the connection may date from before the restart
		answer, err = request.RequestWith(ctx, l.client.Broker(id))
	}
	if err != nil {
		return nil, err
	}
	for _, topic := range answer.Topics {
		for _, p := range topic.Partitions {
			if !slices.Contains(p.ISR, int32(id)) {
				return nil, errors.New("it is out of sync")
			}
		}
	}
	return l.Written(ctx)
}

func TestARestartOfKafkaHoldsNoSurprise(t *testing.T) {
	t.Parallel()
	three := func(l *drivertest.Lab) drivertest.Copies { return start(l, newest, combined, combined, combined) }
	edited := drivertest.EditedFile(three, ".properties", "num.io.threads=3", "kafka-3.properties")
	edited.Changes = map[string]string{"num.io.threads": "3"}
	restartAndEdit := edited.Apply
	edited.Apply = func(f *drivertest.Fleet, c drivertest.Copies) {
		restartAndEdit(f, c)
		var untouched record.Run
		f.Read(&untouched, "run", "get", "last")
		drivertest.AllCompared(f, c, untouched)
	}
	drivertest.RunDrifts(t, edited)
}

func TestSnapshotsNeedNoQuorumAndShowAnEmptyStart(t *testing.T) {
	t.Parallel()
	l := start(drivertest.NewLab(t), oldest, broker, controller)
	ofBroker, ofController := l.open(l.brokers[0], "replicante").(*kafka), l.open(l.controllers[1], "replicante").(*kafka)
	snapshot := func(k *kafka) (s driver.Snapshot) {
		l.until("a snapshot succeeds", func(ctx context.Context) (err error) {
			s, err = k.Snapshot(ctx)
			return err
		})
		if s.NotChecked != "" || s.Settings["num.io.threads"].Text != "2" {
			t.Errorf("want a whole snapshot; got %+v", s)
		}
		return s
	}
	before := snapshot(ofController)
	l.Must(l.Servers[1].Stop())
	withData := snapshot(ofBroker)
	l.Must(l.Servers[1].Start())
	if after := snapshot(ofController); after.ChangesSince(&before) != nil || ofController.Review(before, after) != nil {
		t.Errorf("want the controller unchanged; got %+v and %v", after.ChangesSince(&before), after.Facts)
	}

	data := filepath.Join(l.Dir, l.Servers[0].Name)
	l.Must(l.Servers[0].Stop())
	l.Must(os.RemoveAll(data))
	l.format(data + ".properties")
	l.Must(l.Servers[0].Start())
	if got := ofBroker.Review(withData, snapshot(ofBroker)); len(got) != 1 {
		t.Errorf("want the empty start reported; got %+v", got)
	}
}
