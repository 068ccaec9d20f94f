package container

import (
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"mvdan.cc/sh/v3/expand"
	"mvdan.cc/sh/v3/syntax"
)

// This file reads command lines: those with which units and users drive an engine, and that of a container. It runs none.

var shells = []string{"sh", "bash", "dash", "ash"}

// calls returns the simple commands of a command line, in order. For a shell with -c, those are the commands of its script, with the
// variables expanded. A command that needs a subshell is left out.
func calls(words []string, env map[string]string) (all [][]string) {
	at := slices.IndexFunc(words, func(word string) bool { return slices.Contains(shells, filepath.Base(word)) })
	script := at + 1
	for at >= 0 && script < len(words) && strings.HasPrefix(words[script], "-") {
		script++
	}
	if at < 0 || script == len(words) || !strings.HasPrefix(words[script-1], "-") || !strings.Contains(words[script-1], "c") {
		return [][]string{words}
	}
	file, err := syntax.NewParser().Parse(strings.NewReader(words[script]), "")
	if err != nil {
		return nil
	}
	settings := &expand.Config{Env: expand.FuncEnviron(func(name string) string { return env[name] })}
	for node := range syntax.Preorder(file) {
		if call, is := node.(*syntax.CallExpr); is {
			if fields, err := expand.Fields(settings, call.Args...); err == nil && len(fields) > 0 {
				all = append(all, fields)
			}
		}
	}
	return all
}

// order is one call of an engine's command line.
type order struct {
	verb string   // such as run
	args []string // those after the verb
	// compose is true for a call of Compose. Its args are all arguments.
	compose bool
	timeout *int // of a stop, in seconds
}

var (
	clients = []string{"docker", "podman", "docker-compose", "podman-compose"}
	verbs   = []string{"run", "create", "start", "up", "stop", "restart", "rm", "down", "kill", "pull"}
)

// ordersIn returns the calls of an engine in a command line.
func ordersIn(words []string) (orders []order) {
	for _, call := range calls(words, nil) {
		program := slices.IndexFunc(call, func(word string) bool { return slices.Contains(clients, filepath.Base(word)) })
		verb := slices.IndexFunc(call[program+1:], func(word string) bool { return slices.Contains(verbs, word) }) + program + 1
		if program < 0 || verb == program {
			continue
		}
		o := order{verb: call[verb], args: call[verb+1:], compose: strings.HasSuffix(call[program], "-compose") || slices.Contains(call[program:verb], "compose")}
		if o.compose {
			o.args = call[program+1:]
		}
		if timeout, err := strconv.Atoi(o.flag("-t", "--time", "--timeout")); err == nil {
			o.timeout = &timeout
		}
		orders = append(orders, o)
	}
	return orders
}

// flag returns the first value of a flag with any of the names, or "".
func (o order) flag(names ...string) string { return append(o.flags(names...), "")[0] }

// flags returns all values of the flags with the names.
func (o order) flags(names ...string) (values []string) {
	for i, arg := range o.args {
		for _, name := range names {
			value, found := strings.CutPrefix(arg, name)
			switch {
			case found && value == "" && i+1 < len(o.args):
				values = append(values, o.args[i+1])
			case found && (strings.HasPrefix(value, "=") || len(name) == 2):
				values = append(values, strings.TrimPrefix(value, "="))
			}
		}
	}
	return values
}

func (o order) hasAny(flags ...string) bool {
	return slices.ContainsFunc(o.args, func(arg string) bool { return slices.Contains(flags, arg) })
}

// removes reports whether a container that follows the order lacks the anonymous volumes of the one before.
func (o order) removes() bool {
	return o.verb == "down" || o.verb == "rm" || o.hasAny("-V", "--renew-anon-volumes")
}

// pulls reports whether the order fetches an image although the machine has one of that name.
func (o order) pulls() bool {
	return o.verb == "pull" || slices.Contains([]string{"always", "newer"}, o.flag("--pull"))
}

// stopIn returns the first order that stops a container gracefully, or nil.
func stopIn(commands [][]string) *order {
	for _, words := range commands {
		for _, o := range ordersIn(words) {
			if slices.Contains([]string{"stop", "restart", "down", "up", "rm"}, o.verb) {
				return &o
			}
		}
	}
	return nil
}

// keepsContainer reports whether a user's command is known to start the same container again.
func keepsContainer(words []string) bool {
	orders := ordersIn(words)
	return len(orders) > 0 && !slices.ContainsFunc(orders, func(o order) bool { return !slices.Contains([]string{"stop", "start", "restart"}, o.verb) })
}

// serverArguments returns the arguments that a container's command line gives to a program, with the program first. The entrypoints of
// the official images add the program if the command begins with a flag or a configuration file. It returns nil if it finds neither.
func serverArguments(entrypoint, command []string, env map[string]string, program string) []string {
	for _, call := range slices.Backward(calls(slices.Concat(entrypoint, command), env)) {
		if at := slices.IndexFunc(call, func(word string) bool { return filepath.Base(word) == program }); at >= 0 {
			return call[at:]
		}
	}
	if len(command) > 0 && (strings.HasPrefix(command[0], "-") || strings.HasSuffix(command[0], ".conf")) {
		return append([]string{program}, command...)
	}
	return nil
}
