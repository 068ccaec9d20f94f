package redis

import (
	"context"

	goredis "github.com/redis/go-redis/v9"

	"github.com/replicante-io/playbooks/internal/agent/driver"
)

// bounded is a hook that sends the commands for one address through driver.Bounded. A server that hangs accepts no connection, so each
// one that the driver gives up stays in the queue that clients need too.
type bounded string

func (bounded) DialHook(next goredis.DialHook) goredis.DialHook { return next }

func (address bounded) ProcessHook(next goredis.ProcessHook) goredis.ProcessHook {
	return func(ctx context.Context, command goredis.Cmder) error {
		if command.Name() == "hello" { // the login is part of another command, and has its connection already
			return next(ctx, command)
		}
		return driver.Bounded(ctx, string(address), command.Name(), func() error { return next(ctx, command) })
	}
}

func (address bounded) ProcessPipelineHook(next goredis.ProcessPipelineHook) goredis.ProcessPipelineHook {
	return func(ctx context.Context, commands []goredis.Cmder) error {
		if len(commands) == 0 {
			return next(ctx, commands)
		}
		return driver.Bounded(ctx, string(address), commands[0].Name(), func() error { return next(ctx, commands) })
	}
}
