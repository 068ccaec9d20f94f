package opensearch

import (
	"cmp"
	"context"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/driver/flatyaml"
	"github.com/replicante-io/playbooks/internal/agent/machine"
	"github.com/replicante-io/playbooks/internal/agent/needs"
)

// nodeSettings are those of the server's file, of its command line, and of its image's variables.
type nodeSettings struct {
	product   *product
	version   string // the running one
	home, dir string // the server's own directory, and that of its files
	values    map[string]flatyaml.Value
}

func (s *nodeSettings) file() string { return filepath.Join(s.dir, s.product.id+".yml") }

var settingVariable = regexp.MustCompile(`^[a-z0-9_]+(\.[a-z0-9_]+)+$`)

// readNodeSettings returns nil if the process does not name its files. After an error, the result has no values.
func readNodeSettings(ctx context.Context, p *needs.Process, version string) (s *nodeSettings, err error) {
	s = &nodeSettings{product: productOf(version), version: version}
	launch, property := p.Next, "-D"+s.product.property+"."
	// From Elasticsearch 8 on, a launcher has these arguments, and passes them to the server through a pipe.
	if launcher, err := needs.Find(ctx, nil, nil, machine.Parent(p.PID)); err == nil && launch.Flag(property+"path.conf") == "" {
		launch.Args, launch.Dir = slices.Concat(launcher.Now.Args, launch.Args), launcher.Now.Dir
	}
	s.home = launch.Flag(property + "path.home")
	s.dir = launch.Path(cmp.Or(launch.Flag(property+"path.conf"), launch.Env[s.product.variable+"_PATH_CONF"]))
	if s.dir == "" {
		return nil, driver.UnableError("the agent does not find the server's files on its command line")
	}
	text, _, err := p.View.ReadFile(s.file())
	if err != nil {
		return s, err
	}
	if s.values, err = flatyaml.Parse(s.file(), text); err != nil {
		s.values = nil
		return s, &invalidFile{flatyaml.LineOf(err)}
	}
	if launch.Flag(property+"distribution.type") == "docker" {
		for name, value := range launch.Env {
			if coded, is := strings.CutPrefix(name, s.product.variable+"_SETTING_"); is {
				name = strings.NewReplacer("__", "_", "_", ".").Replace(strings.ToLower(coded))
			}
			if settingVariable.MatchString(name) {
				s.values[name] = flatyaml.Value{Text: value}
			}
		}
	}
	for i, arg := range launch.Args {
		if setting, given := strings.CutPrefix(arg, "-E"); given && setting != "" || i > 0 && launch.Args[i-1] == "-E" {
			name, value, _ := strings.Cut(setting, "=")
			s.values[name] = flatyaml.Value{Text: value}
		}
	}
	return s, nil
}

type invalidFile struct{ line int }

func (*invalidFile) Error() string { return "the file is not valid YAML" }

func (s *nodeSettings) at(name string) needs.Place {
	return needs.Place{Setting: name, File: s.values[name].File, Line: s.values[name].Line}
}

// paths returns the paths in a setting, or the fallback. It leaves out a path with a variable.
func (s *nodeSettings) paths(name, base, fallback string) (paths []string) {
	for path := range strings.SplitSeq(cmp.Or(s.values[name].Text, fallback), ",") {
		path = strings.TrimSpace(path)
		if path != "" && !strings.Contains(path, "${") {
			paths = append(paths, needs.Launch{Dir: base}.Path(path))
		}
	}
	return paths
}

// tlsPrefix begins the settings of the layer "http" or "transport".
func (p *product) tlsPrefix(layer string) string { return fmt.Sprintf(p.tls, layer) }

// secures reports whether the server uses TLS for a layer.
func (s *nodeSettings) secures(layer string) bool {
	p := s.product
	value := func(name string) string { return s.values[p.tlsPrefix(layer)+name].Text }
	enabled := cmp.Or(value("enabled"), strconv.FormatBool(layer == "transport" && p.transportTLS))
	return s.values[p.off[0]].Text != p.off[1] && enabled == "true" && value(p.certificate)+value(p.otherFiles[0]) != ""
}
