// Package settings reads the settings of replictl from flags, the environment and the file of contexts.
package settings

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/hashicorp/go-hclog"
	"github.com/spf13/pflag"
	"github.com/spf13/viper"

	"github.com/replicante-io/playbooks/cmd/internal/contexts"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/usage"
)

// Formats are the values of --output.
var Formats = []string{"table", "wide", "name", "json", "yaml"}

// Settings come from flags, the environment and the context, in this order of precedence.
type Settings struct {
	Servers                   []string
	Token, Cluster, CAFile    string
	ClusterGiven              bool // true if Cluster comes from --cluster
	AllClusters               bool // true if --all-clusters is given; Cluster is empty
	Format                    string
	LogLevel, LogFormat       string
	ContextName, ContextsFile string
	Choice                    string // a note that says which server was chosen, if that is not obvious
}

// layers reads settings from flags, the environment and the context. It records the first validation error in the field "problem".
type layers struct {
	*viper.Viper
	flags   *pflag.FlagSet
	problem error
}

// text returns the value of a key, without the spaces that editors and shells leave around it.
func (l *layers) text(key string) string { return l.clean(key, l.GetString(key)) }

// servers returns the URLs in the "server" setting.
func (l *layers) servers() (servers []string) {
	for _, entry := range l.GetStringSlice("server") {
		for _, url := range strings.FieldsFunc(l.clean("server", entry), func(r rune) bool { return r == ',' || r == ' ' }) {
			servers = append(servers, l.clean("server", url))
		}
	}
	return servers
}

func (l *layers) clean(key, value string) string {
	line, err := usage.VisibleLine(value)
	if err == nil && line == "" && value != "" {
		err = errors.New("has only spaces; leave it out, or give it a value")
	}
	if err != nil && l.problem == nil {
		l.problem = fmt.Errorf("%s: %w", l.origin(key), err)
	}
	return line
}

// origin names the flag, environment variable or context key that a setting comes from.
func (l *layers) origin(key string) string {
	name, variable := flagOf(key), "RCTL_"+strings.ToUpper(key)
	if flag := l.flags.Lookup(name); flag != nil && flag.Changed {
		return "--" + name
	}
	if os.Getenv(variable) != "" {
		return variable
	}
	return key + " of the context"
}

// Load reads and checks the settings for a command with these flags.
func (s *Settings) Load(flags *pflag.FlagSet) error {
	v := &layers{Viper: viper.New(), flags: flags}
	v.SetEnvPrefix("RCTL")
	for _, key := range []string{"server", "cluster", "token", "ca_file", "output", "context", "config"} {
		if err := v.BindEnv(key); err != nil {
			return err
		}
	}
	for _, key := range []string{"server", "cluster", "output", "context", "config", "ca_file", "log_level", "log_format"} {
		if flag := flags.Lookup(flagOf(key)); flag != nil {
			if err := v.BindPFlag(key, flag); err != nil {
				return err
			}
		}
	}
	s.ContextsFile = v.text("config")
	if s.ContextsFile == "" {
		s.ContextsFile, _ = contexts.Path() // without a path, there are no contexts
	}
	file, err := contexts.ReadAll(s.ContextsFile)
	if err != nil {
		return err
	}
	if err := s.readContext(v, flags, file); err != nil {
		return err
	}
	s.Servers, s.ClusterGiven = v.servers(), flags.Changed("cluster")
	s.Cluster, s.Token, s.Format, s.CAFile = v.text("cluster"), v.text("token"), v.text("output"), v.text("ca_file")
	s.LogLevel, s.LogFormat = v.text("log_level"), v.text("log_format")
	s.AllClusters, _ = flags.GetBool("all-clusters") // false if the command has no such flag
	if s.AllClusters {
		s.Cluster = ""
	}
	switch {
	case s.AllClusters && s.ClusterGiven:
		return errors.New("--all-clusters and --cluster cannot be used together")
	case v.problem != nil:
		return v.problem
	case !slices.Contains(Formats, s.Format):
		return usage.WithAdvice(fmt.Errorf("%q is not a valid output", s.Format), "Use table, wide, name, json or yaml.")
	case hclog.LevelFromString(s.LogLevel) == hclog.NoLevel:
		return usage.WithAdvice(fmt.Errorf("%q is not a valid log level", s.LogLevel), "Use trace, debug, info, warn, error or off.")
	case s.LogFormat != "text" && s.LogFormat != "json":
		return usage.WithAdvice(fmt.Errorf("%q is not a valid log format", s.LogFormat), "Use text or json.")
	}
	return nil
}

// readContext adds the settings of the chosen context. Environment variables take precedence, unless --context is given.
func (s *Settings) readContext(v *layers, flags *pflag.FlagSet, file contexts.File) error {
	s.ContextName = v.text("context")
	if s.ContextName == "" {
		var servers []string
		if v.IsSet("server") { // true only if the user chose a server; the flag's default does not count
			servers = v.servers()
		}
		s.ContextName = defaultContext(file, servers)
		if len(servers) > 0 && contexts.IsDev(s.ContextName) {
			v.Set("server", file.Contexts[s.ContextName].Server) // the same server, but with the host name that matches its certificate
		} else if s.ContextName == contexts.Dev {
			s.Choice = severalDevs(file)
		}
	}
	if s.ContextName == "" {
		return nil
	}
	chosen, ok := file.Contexts[s.ContextName]
	if !ok {
		return fmt.Errorf("there is no context %q in %s%s", s.ContextName, s.ContextsFile, cmp.Or(ContextHint(s.ContextName, file), SeeContexts))
	}
	if err := v.MergeConfigMap(keysOf(chosen)); err != nil {
		return err
	}
	if flag := flags.Lookup("context"); flag == nil || !flag.Changed {
		return nil
	}
	for key, value := range keysOf(chosen) {
		if flag := flags.Lookup(flagOf(key)); flag == nil || !flag.Changed {
			v.Set(key, value)
		}
	}
	return nil
}

// flagOf returns the name of the flag that sets key.
func flagOf(key string) string { return strings.ReplaceAll(key, "_", "-") }
