package mongodb

import "github.com/replicante-io/playbooks/internal/agent/logcause"

// dialect has the server's own words in its log.
var dialect = logcause.Dialect{
	Started:      []string{`"MongoDB starting"`},
	Ready:        []string{`"Waiting for connections"`},
	Stopping:     []string{`"Received signal"`},
	Stopped:      []string{`"Shutting down"*"exitCode"`},
	AboutClients: []string{`"Slow query"`},
	LastErrors:   []string{"Read security file failed"},
	Echoes:       []string{`"Fatal assertion"`, "aborting after fassert", `"Writing fatal message"*"\n"}`, `"Writing fatal message"*Got signal: 6`},
	Signs: logcause.Signs{
		logcause.ExpiredCertificate:   {"certificate is expired or not yet valid"},
		logcause.UntrustedCertificate: {"SSL peer certificate validation failed"},
		logcause.RefusedLogin:         {`"user":"__system"*AuthenticationFailed`, `"principalName":"__system"*AuthenticationFailed`, `"Heartbeat failed*AuthenticationFailed`},
		logcause.MissingSegment:       {"too stale to use candidate as a sync source", "Too stale to catch up"},
	},
	FatalSigns: logcause.Signs{
		logcause.MissingPermission: {"on a read-only directory"},
		logcause.LoosePermissions:  {"permissions on*are too open"},
		logcause.BadSetting: {"Unrecognized option", "Error parsing YAML config", "Error parsing command line", "Error parsing option",
			"Requested option conflicts with current storage engine option", "Error during global initialization*BadValue"},
	},
}
