package settings

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/replicante-io/playbooks/cmd/internal/contexts"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/usage"
)

// keysOf are the settings that a context has.
func keysOf(c contexts.Context) map[string]any {
	keys := map[string]any{}
	for key, value := range map[string]string{"server": c.Server, "cluster": c.Cluster, "output": c.Output, "ca_file": c.CAFile, "token": c.Token} {
		if value != "" {
			keys[key] = value
		}
	}
	return keys
}

// SetContext makes or changes a context. The first one becomes the current one.
func SetContext(file *contexts.File, name string, context contexts.Context, path string) error {
	if contexts.IsDev(name) {
		return fmt.Errorf("the context %s belongs to replicore dev: give yours another name", name)
	}
	file.Set(name, context)
	if len(file.Contexts) == 1 {
		file.Current = name
	}
	return file.Write(path)
}

const SeeContexts = "; to see the contexts: replictl context list"

// ContextHint offers the context that name misspells.
func ContextHint(name string, file contexts.File) string {
	return usage.NameHint(name, append(slices.Sorted(maps.Keys(file.Contexts)), contexts.Dev))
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
