package redis

import (
	goredis "github.com/redis/go-redis/v9"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/reason"
)

// memberAfter is like driver.Failed, but a member that is busy with a script is unfit.
func memberAfter(address string, err error) reason.Member {
	if goredis.HasErrorPrefix(err, "BUSY") {
		return reason.Unfit(address)
	}
	return driver.Failed(address, err)
}

// unreachable says that a member cannot be queried. The role is a noun phrase, such as "its primary".
func unreachable(role, address string, err error) *reason.Reason {
	return reason.Errorf("%s %s cannot be queried: %w", role, memberAfter(address, err), driver.Brief(err))
}
