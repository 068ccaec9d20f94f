package redis

import (
	"maps"
	"slices"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/driver/redis/conf"
)

// This file decides which predicted values are checked after a restart, and applies the values that other servers had after theirs.

// covered returns driver.Prediction.Covered.
func (p *prediction) covered() driver.Settings {
	certain := conf.Values{}
	maps.Copy(certain, p.agreed)
	maps.Copy(certain, p.next)
	maps.DeleteFunc(certain, func(name string, next conf.Value) bool {
		// The role decides replicaof, and the limit of open files can lower maxclients. The agent may be wrong about the default of an
		// unknown release, and about the spelling of a module's setting.
		return name == "replicaof" || name == "maxclients" || p.differs(name) && (!p.exact && !next.Set || !conf.Knows(p.own.version(), name))
	})
	return settingsOf(certain)
}

// locations are the private settings that tell a server where its data is. Any other value is the wrong place.
var locations = []string{"dir", "dbfilename", "appenddirname", "appendfilename"}

// applySeen assumes the values that other servers had after their restarts.
func (p *prediction) applySeen(seen driver.Settings) {
	if len(seen) > 0 && len(p.next) == 0 { // no value was predicted, so start from the running values: most harms depend on several settings
		p.next = maps.Clone(p.now)
	}
	for name, value := range seen {
		if value.Hash == "" && p.now[name].Public && name != "replicaof" {
			p.next[name] = conf.Value{Text: value.Text, Public: true}
		} else if value.Hash != "" && slices.Contains(locations, name) {
			p.next[name] = conf.Value{Text: value.Hash}
		}
	}
}
