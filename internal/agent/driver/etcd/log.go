package etcd

import "github.com/replicante-io/playbooks/internal/agent/logcause"

// dialect has the server's own words in its log.
var dialect = logcause.Dialect{
	Started:      []string{"etcdmain: etcd Version", `"starting an etcd server"`},
	Ready:        []string{"ready to serve client requests"},
	Stopping:     []string{"received * signal, shutting down", "received signal; shutting down"},
	AboutClients: []string{"auth: permission denied", "etcdserver: permission denied", "rejected connection on client endpoint"},
	Survived:     []string{"setting up serving from embedded etcd failed"}, // at each stop
	LastErrors:   []string{"failed to verify flags", "permanently removed from the cluster"},
	Signs:        logcause.Signs{logcause.MissingSegment: {"wal: file not found"}},
	FatalSigns: logcause.Signs{
		logcause.LostMember: {"member * has already been bootstrapped", "tocommit(*) is out of range", "the member has been permanently removed from the cluster"},
		logcause.BadSetting: {"flag provided but not defined", "invalid value*for flag", "error verifying flags", "failed to verify flags"},
	},
	Cures: map[logcause.Cause]string{
		logcause.LostMember: "Otherwise a retry cannot help. On another member, run etcdctl member remove, if it is still listed, and member add. " +
			"Then start it with an empty data directory and the settings that member add prints, and retry.",
	},
}
