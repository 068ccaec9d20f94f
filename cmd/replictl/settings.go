package main

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/hashicorp/go-hclog"
	"github.com/spf13/pflag"
	"github.com/spf13/viper"

	"github.com/replicante-io/playbooks/cmd/internal/contexts"
)

// settings come from flags, the environment and the context; the first that sets a key wins.
type settings struct {
	servers                   []string
	token, cluster, caFile    string
	clusterGiven              bool // by --cluster
	format                    string
	logLevel, logFormat       string
	contextName, contextsFile string
	choice                    string // says which server was chosen, where that is not clear
}

// layers are the sources of settings. The first value that is wrong is in problem.
type layers struct {
	*viper.Viper
	flags   *pflag.FlagSet
	problem error
}

// text is the value of a key, without what editors and shells leave around it.
func (l *layers) text(key string) string { return l.clean(key, l.GetString(key)) }

// servers are the URLs of the key server.
func (l *layers) servers() (servers []string) {
	for _, entry := range l.GetStringSlice("server") {
		for _, url := range strings.FieldsFunc(l.clean("server", entry), func(r rune) bool { return r == ',' || r == ' ' }) {
			servers = append(servers, l.clean("server", url))
		}
	}
	return servers
}

func (l *layers) clean(key, value string) string {
	line, err := visibleLine(value)
	if err == nil && line == "" && value != "" {
		err = errors.New("has only spaces; leave it out, or give it a value")
	}
	if err != nil && l.problem == nil {
		l.problem = fmt.Errorf("%s: %w", l.origin(key), err)
	}
	return line
}

// origin names the source of the value of a key.
func (l *layers) origin(key string) string {
	name, variable := strings.ReplaceAll(key, "_", "-"), "RCTL_"+strings.ToUpper(key)
	if flag := l.flags.Lookup(name); flag != nil && flag.Changed {
		return "--" + name
	}
	if os.Getenv(variable) != "" {
		return variable
	}
	return key + " of the context"
}

func (s *settings) load(flags *pflag.FlagSet) error {
	v := &layers{Viper: viper.New(), flags: flags}
	v.SetEnvPrefix("RCTL")
	for _, key := range []string{"server", "cluster", "token", "ca_file", "output", "context", "config"} {
		if err := v.BindEnv(key); err != nil {
			return err
		}
	}
	for _, key := range []string{"server", "cluster", "output", "context", "config", "log-level", "log-format"} {
		if flag := flags.Lookup(key); flag != nil {
			if err := v.BindPFlag(key, flag); err != nil {
				return err
			}
		}
	}
	if flag := flags.Lookup("ca-file"); flag != nil {
		if err := v.BindPFlag("ca_file", flag); err != nil {
			return err
		}
	}
	s.contextsFile = v.text("config")
	if s.contextsFile == "" {
		s.contextsFile, _ = contexts.Path() // without one, there are no contexts
	}
	file, err := contexts.ReadAll(s.contextsFile)
	if err != nil {
		return err
	}
	if err := s.readContext(v, flags, file); err != nil {
		return err
	}
	s.servers, s.clusterGiven = v.servers(), flags.Changed("cluster")
	s.cluster, s.token, s.format, s.caFile = v.text("cluster"), v.text("token"), v.text("output"), v.text("ca_file")
	s.logLevel, s.logFormat = v.text("log-level"), v.text("log-format")
	switch {
	case v.problem != nil:
		return v.problem
	case !slices.Contains([]string{"table", "json", "yaml"}, s.format):
		return fmt.Errorf("%q is not a valid output: use table, json or yaml", s.format)
	case hclog.LevelFromString(s.logLevel) == hclog.NoLevel:
		return fmt.Errorf("%q is not a valid log level: use trace, debug, info, warn, error or off", s.logLevel)
	case s.logFormat != "text" && s.logFormat != "json":
		return fmt.Errorf("%q is not a valid log format: use text or json", s.logFormat)
	}
	return nil
}

// readContext lays the settings of the chosen context under those of the environment, or over them where a flag chooses it.
func (s *settings) readContext(v *layers, flags *pflag.FlagSet, file contexts.File) error {
	s.contextName = v.text("context")
	if s.contextName == "" {
		var servers []string
		if v.IsSet("server") { // more than the default of the flag
			servers = v.servers()
		}
		s.contextName = usual(file, servers)
		if len(servers) > 0 && contexts.IsDev(s.contextName) {
			v.Set("server", file.Contexts[s.contextName].Server) // the same one, as its certificate names it
		} else if s.contextName == contexts.Dev {
			s.choice = severalDevs(file)
		}
	}
	if s.contextName == "" {
		return nil
	}
	chosen, ok := file.Contexts[s.contextName]
	if !ok {
		return fmt.Errorf("there is no context %q in %s%s", s.contextName, s.contextsFile, cmp.Or(contextHint(s.contextName, file), seeContexts))
	}
	if err := v.MergeConfigMap(keysOf(chosen)); err != nil {
		return err
	}
	if flag := flags.Lookup("context"); flag == nil || !flag.Changed {
		return nil
	}
	for key, value := range keysOf(chosen) {
		if flag := flags.Lookup(strings.ReplaceAll(key, "_", "-")); flag == nil || !flag.Changed {
			v.Set(key, value)
		}
	}
	return nil
}

// usual is the context that is used when none is named: that of replicore dev for its own server, else the current one, else that of
// replicore dev where no server is named.
func usual(file contexts.File, servers []string) string {
	for name, context := range file.Contexts {
		if contexts.IsDev(name) && len(servers) == 1 && address(servers[0]) == address(context.Server) {
			return name
		}
	}
	if _, ok := file.Contexts[file.Current]; ok {
		return file.Current
	}
	if _, running := file.Contexts[contexts.Dev]; running && len(servers) == 0 {
		return contexts.Dev
	}
	return ""
}

// severalDevs says which replicore dev is used where several run; "" where there is one.
func severalDevs(file contexts.File) string {
	var others []string
	for _, name := range slices.Sorted(maps.Keys(file.Contexts)) {
		if contexts.IsDev(name) && name != contexts.Dev {
			others = append(others, "--context "+name)
		}
	}
	if len(others) == 0 {
		return ""
	}
	return "using the replicore dev at " + file.Contexts[contexts.Dev].Server + ", which was ready last; for another one: " + strings.Join(others, ", ")
}

// address is the host and the port of a server, which may be a URL.
func address(server string) string {
	if _, after, ok := strings.Cut(server, "://"); ok {
		server = after
	}
	return strings.Replace(strings.TrimRight(server, "/"), "localhost", "127.0.0.1", 1)
}
