package agent

import (
	"encoding/json"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/agent/process"
)

const (
	envPrefix = "REPLICANTE_"
	// envTraceParent passes the control plane's trace context to a command. OpenTelemetry specifies the variable's name.
	envTraceParent = "TRACEPARENT"
	// maxArgVariable limits the size of an argument's environment variable. Linux refuses to start a program if a variable has 128
	// KiB or more.
	maxArgVariable = 32 << 10
)

var traceParent = regexp.MustCompile(`^00-[0-9a-f]{32}-[0-9a-f]{16}-[0-9a-f]{2}$`)

// agentVariables lists the environment variables that commands must not inherit: the agent's configuration, and the variables that
// systemd sets for a service (systemd.exec(5)). For example, a program that inherited NOTIFY_SOCKET would wait for a reply from
// systemd, or send notifications in the agent's name.
var agentVariables = struct{ names, prefixes []string }{
	names: []string{"NOTIFY_SOCKET", "INVOCATION_ID", "JOURNAL_STREAM", "MAINPID", "MANAGERPID", "SYSTEMD_EXEC_PID", "PIDFILE",
		"FDSTORE", "CREDENTIALS_DIRECTORY", "RUNTIME_DIRECTORY", "STATE_DIRECTORY", "CACHE_DIRECTORY", "LOGS_DIRECTORY",
		"CONFIGURATION_DIRECTORY", envTraceParent, "TRACESTATE"},
	prefixes: []string{envPrefix, "REPLIAGENT_", "WATCHDOG_", "LISTEN_", "MEMORY_PRESSURE_"},
}

// inheritedEnvironment returns the part of the agent's environment that commands inherit.
func inheritedEnvironment() []string {
	return slices.DeleteFunc(os.Environ(), func(variable string) bool {
		name, _, _ := strings.Cut(variable, "=")
		return slices.Contains(agentVariables.names, name) ||
			slices.ContainsFunc(agentVariables.prefixes, func(prefix string) bool { return strings.HasPrefix(name, prefix) })
	})
}

func (a *Agent) actionEnvironment(action wire.Action) []string {
	environment := []string{
		process.EnvActionID + "=" + action.ID,
		envPrefix + "ACTION_KIND=" + action.Kind,
		envPrefix + "NODE_ID=" + a.cfg.NodeID,
		envPrefix + "CLUSTER_ID=" + a.cfg.ClusterID,
	}
	for _, variable := range []struct{ name, key string }{
		{"TERM", wire.MetaTerm}, {"RUN_ID", wire.MetaRun}, {"STAGE", wire.MetaStage}, {"STEP", wire.MetaStep},
	} {
		if value, given := action.Metadata[variable.key]; given {
			environment = append(environment, envPrefix+variable.name+"="+value)
		}
	}
	if parent := action.Metadata[wire.MetaTraceParent]; traceParent.MatchString(parent) {
		environment = append(environment, envTraceParent+"="+parent)
	}
	return environment
}

// argEnvironment returns an environment variable for each scalar in args. Strings are passed verbatim, and numbers and booleans in
// their JSON form. A value larger than maxArgVariable gets no variable, so the command must read it from standard input.
func argEnvironment(args json.RawMessage) ([]string, error) {
	var values map[string]json.RawMessage
	if len(args) > 0 {
		if err := json.Unmarshal(args, &values); err != nil {
			return nil, invalid("args must be an object like {name: value}")
		}
	}
	from := map[string]string{}
	var environment []string
	for _, name := range slices.Sorted(maps.Keys(values)) {
		value := string(values[name])
		switch value[0] {
		case '{', '[', 'n': // an object, a list or null
			continue
		case '"':
			if err := json.Unmarshal(values[name], &value); err != nil {
				return nil, invalid("argument %s: %s", name, err)
			}
		}
		variable := envPrefix + "ARG_" + variableName(name)
		if other, taken := from[variable]; taken {
			return nil, invalid("arguments %s and %s would both be the variable %s", other, name, variable)
		}
		from[variable] = name
		if len(value) <= maxArgVariable {
			environment = append(environment, variable+"="+value)
		}
	}
	return environment, nil
}

func variableName(name string) string {
	return strings.Map(func(r rune) rune {
		switch {
		case r >= 'a' && r <= 'z':
			return r - 'a' + 'A'
		case r >= 'A' && r <= 'Z', r >= '0' && r <= '9':
			return r
		default:
			return '_'
		}
	}, name)
}
