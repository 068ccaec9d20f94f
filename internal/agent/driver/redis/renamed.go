package redis

import (
	"context"
	"errors"
	"strings"

	goredis "github.com/redis/go-redis/v9"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/reason"
)

// renames maps a command's usual name, in upper case, to its name on the servers. As a hook of go-redis, it applies to every command
// that a client sends. The new names are secrets, so it also keeps them out of errors.
type renames map[string]string

// renamesOf returns the content of datastore.renamed_commands.
func renamesOf(c driver.Config) renames {
	names := renames{}
	for key, name := range c.Keys {
		if usual, found := strings.CutPrefix(key, "renamed_commands."); found {
			names[strings.ToUpper(usual)] = name
		}
	}
	return names
}

// name returns the name under which the servers know a command.
func (n renames) name(usual string) string {
	if name, renamed := n[strings.ToUpper(usual)]; renamed {
		return name
	}
	return usual
}

func (n renames) DialHook(next goredis.DialHook) goredis.DialHook { return next }

func (n renames) ProcessHook(next goredis.ProcessHook) goredis.ProcessHook {
	return func(ctx context.Context, command goredis.Cmder) error {
		usual := command.Name()
		command.Args()[0] = n.name(usual)
		return n.hide(usual, next(ctx, command))
	}
}

func (n renames) ProcessPipelineHook(next goredis.ProcessPipelineHook) goredis.ProcessPipelineHook {
	return func(ctx context.Context, commands []goredis.Cmder) error {
		usual := make([]string, len(commands))
		for i, command := range commands {
			usual[i] = command.Name()
			command.Args()[0] = n.name(usual[i])
		}
		err := next(ctx, commands)
		var first error
		for i, command := range commands {
			command.SetErr(n.hide(usual[i], command.Err()))
			if first == nil {
				first = command.Err()
			}
		}
		if isRefusal(err) && first != nil {
			return first
		}
		return err
	}
}

// hide replaces the errors in which a server quotes the command, because the quote can have a new name or a password.
func (n renames) hide(usual string, err error) error {
	if _, hidden := errors.AsType[unknownCommandError](err); hidden || !isRefusal(err) {
		return err
	}
	if text := strings.ToLower(err.Error()); strings.Contains(text, "unknown command") || n.name(usual) != usual && strings.Contains(text, "unknown subcommand") {
		return unknownCommandError(usual)
	}
	return err
}

// unknownCommandError holds the usual name of a command that a server does not know.
type unknownCommandError string

func (e unknownCommandError) Error() string { return e.Unwrap().Error() }

func (e unknownCommandError) Unwrap() error {
	return reason.Errorf("ERR unknown command '%s'", string(e)).Advise("see datastore.renamed_commands")
}

// RedisError marks the error as a server's answer.
func (unknownCommandError) RedisError() {}
