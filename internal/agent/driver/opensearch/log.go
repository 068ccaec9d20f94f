package opensearch

import "github.com/replicante-io/playbooks/internal/agent/logcause"

// dialect has the server's own words in its log.
var dialect = logcause.Dialect{
	Started:      []string{"version[*pid["},
	Ready:        []string{"Node*] started"},
	Stopped:      []string{"Node*] closed"},
	AboutClients: []string{"r.suppressed"},
	Echoes:       []string{"OpenSearch did not exit normally", "Elasticsearch did not exit normally", "Elasticsearch died while starting up", "Elasticsearch exited unexpectedly"},
	FatalSigns: logcause.Signs{
		logcause.OpenFilesLimit: {"max file descriptors * is too low"},
		logcause.BadSetting:     {"SettingsException", "unknown setting ["},
	},
}
