package settings

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/replicante-io/playbooks/cmd/internal/contexts"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/usage"
	"github.com/replicante-io/playbooks/internal/escape"
)

// keysOf returns the non-empty settings of a context, by key.
func keysOf(c contexts.Context) map[string]any {
	keys := map[string]any{}
	for key, value := range map[string]string{"server": c.Server, "cluster": c.Cluster, "output": c.Output, "ca_file": c.CAFile, "token": c.Token} {
		if value != "" {
			keys[key] = value
		}
	}
	return keys
}

// SetContext creates or changes a context, and writes the file. The first context becomes the current one.
func SetContext(file *contexts.File, name string, context contexts.Context, path string) error {
	if contexts.IsDev(name) {
		return usage.WithAdvice(fmt.Errorf("the context %s belongs to replicore dev", name), "Choose another name.")
	}
	file.Set(name, context)
	if len(file.Contexts) == 1 {
		file.Current = name
	}
	return file.Write(path)
}

// SeeContexts is the hint to append to an error about an unknown context.
const SeeContexts = "\n  List the contexts with: replictl context list"

// ContextHint returns a "did you mean" hint for a misspelt context name, or "".
func ContextHint(name string, file contexts.File) string {
	return usage.NameHint(name, append(slices.Sorted(maps.Keys(file.Contexts)), contexts.Dev))
}

// defaultContext returns the context to use if the user names none. The first match wins:
//
//  1. The context of the replicore dev that listens at the given server address.
//  2. The current context.
//  3. The context of a running replicore dev, if no server is given.
func defaultContext(file contexts.File, servers []string) string {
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

// severalDevs says which replicore dev is used if several are running. It returns "" if there is only one.
func severalDevs(file contexts.File) string {
	var others []string
	for _, name := range slices.Sorted(maps.Keys(file.Contexts)) {
		if contexts.IsDev(name) && name != contexts.Dev {
			others = append(others, "--context "+escape.Shell(name))
		}
	}
	if len(others) == 0 {
		return ""
	}
	return "using the replicore dev at " + file.Contexts[contexts.Dev].Server + ", which started last; select another with " + strings.Join(others, " or ")
}

// address returns the host and the port of a server, which may be a URL.
func address(server string) string {
	if _, after, ok := strings.Cut(server, "://"); ok {
		server = after
	}
	return strings.Replace(strings.TrimRight(server, "/"), "localhost", "127.0.0.1", 1)
}
