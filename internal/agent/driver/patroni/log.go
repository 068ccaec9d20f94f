package patroni

import "github.com/replicante-io/playbooks/internal/agent/logcause"

// dialect has Patroni's own words in its log. The driver postgresql has those of the server.
var dialect = logcause.Dialect{
	Survived: []string{"ERROR: postmaster is not running", " - no response", " - rejecting connections", " - accepting connections"},
}
