package opensearch

import (
	"context"
	"fmt"
	"regexp"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/record"
)

// factNodeID is stored in the node's data directory, so it changes if the node starts empty.
const factNodeID = "node_id"

// publicSetting matches the settings that hold numbers, booleans, enumerations or addresses. The API does not tell their types.
var publicSetting = regexp.MustCompile(`^(thread_pool\.|indices\.(breaker|memory|recovery)\.|network\.(\w+_)?host$|(http|transport)\.port$|` +
	`discovery\.seed_hosts$|node\.(roles|processors)$|bootstrap\.memory_lock$|action\.destructive_requires_name$)`)

// Snapshot implements driver.Snapshotter.
func (o *opensearch) Snapshot(ctx context.Context) (driver.Snapshot, error) {
	id, own, err := o.readOwn(ctx, "settings", "jvm.mem.heap_max_in_bytes")
	s := driver.Snapshot{Options: driver.Settings{}, Facts: map[string]string{},
		Settings: driver.Settings{"heap": driver.Public(fmt.Sprintf("%dmb", own.JVM.Memory.Heap>>20))}}
	if own.storesShards() || own.mayManage() {
		s.Facts[factNodeID] = id
	}
	for name, value := range own.Settings {
		s.Options[name] = driver.Private(fmt.Sprint(value))
		if publicSetting.MatchString(name) {
			s.Options[name] = driver.Public(fmt.Sprint(value))
		}
	}
	return s, err
}

// Review implements driver.Snapshotter.
func (*opensearch) Review(before, after driver.Snapshot) []record.Harm {
	if was, is := before.Facts[factNodeID], after.Facts[factNodeID]; was == "" || is == "" || was == is {
		return nil
	}
	return []record.Harm{{Kind: record.HarmLosesData, Setting: "path.data", Cause: "The node has started without its data directory, and has a new ID.",
		Advice: "Check path.data in the server's file, and check that the data volume is mounted."}}
}
