package kafka

import "github.com/replicante-io/playbooks/internal/agent/logcause"

// dialect has the server's own words in its log.
var dialect = logcause.Dialect{
	Started:      []string{"Registered*kafka:type=kafka.Log4jController"},
	Ready:        []string{"Kafka Server started"},
	Stopping:     []string{"Terminating process due to signal"},
	Stopped:      []string{"App info kafka.server*unregistered"},
	AboutClients: []string{"Error when handling request", "Unexpected error handling request", "Closing socket for"},
	Signs:        logcause.Signs{logcause.RefusedLogin: {"Connection to node *failed authentication due to: Authentication failed"}},
	FatalSigns: logcause.Signs{
		logcause.UnformattedStorage: {"No readable meta.properties files found"},
		logcause.BadSetting:         {"kafka.common.config.ConfigException", "kafka.common.InconsistentNodeIdException"},
	},
	Cures: map[logcause.Cause]string{
		logcause.UnformattedStorage: "Otherwise format the directory with kafka-storage format and the cluster's ID, and retry. " +
			"The broker then copies its partitions again.",
	},
}
