package redis

import (
	"context"
	"fmt"
	"strings"
	"testing"

	goredis "github.com/redis/go-redis/v9"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/driver/recorded"
)

// refusal is a server's error.
type refusal string

func (r refusal) Error() string { return string(r) }
func (refusal) RedisError()     {}

func TestOnlyAMissingOrDeniedCommandCountsAgainstAHandOver(t *testing.T) {
	for answer, want := range map[string]string{
		"OK": "", "ERR syntax error": "", "LOADING": "", "WRONGPASS": "",
		"ERR Command 'x' not found":        "no command CLIENT…renamed_commands",
		"ERR unknown command 'client'":     "no command CLIENT",
		"NOPERM User u has no permissions": "+client|pause",
	} {
		recorded.Error(t, requiredCommand{command: "CLIENT PAUSE"}.judge(answer), want)
	}
	recorded.Error(t, requiredCommand{bySentinel: true}.judge("no permissions"), "")
	recorded.Error(t, new(redis).unmetUnderSentinel(t.Context(), &server{Info: fields{"redis_version": "6.2.6"}}, nil), "7.0 or newer…6.2")
}

func TestANewNameIsSentButNeverReported(t *testing.T) {
	ctx, names := t.Context(), renamesOf(driver.Config{Keys: map[string]string{"renamed_commands.Config": "s3cret"}})
	refuse := func(_ context.Context, c goredis.Cmder) error {
		if c.Args()[0] != "s3cret" {
			t.Errorf("want the new name; got %v", c.Args())
		}
		c.SetErr(refusal(fmt.Sprint("ERR unknown command ", c.Args())))
		return c.Err()
	}
	piped := goredis.NewCmd(ctx, "config", "get")
	for _, err := range []error{
		names.ProcessHook(refuse)(ctx, goredis.NewCmd(ctx, "CONFIG", "GET")),
		names.ProcessPipelineHook(func(ctx context.Context, all []goredis.Cmder) error { return refuse(ctx, all[0]) })(ctx, []goredis.Cmder{piped}),
		piped.Err(),
	} {
		if !isRefusal(err) || strings.Contains(err.Error(), "s3cret") || !strings.Contains(err.Error(), "config") {
			t.Errorf("want a refusal with only the usual name; got %v", err)
		}
	}
}
