package datastore

import (
	"github.com/replicante-io/playbooks/agent/internal/driver"
	"github.com/replicante-io/playbooks/agent/internal/driver/etcd"
	"github.com/replicante-io/playbooks/agent/internal/driver/kafka"
	"github.com/replicante-io/playbooks/agent/internal/driver/mongodb"
	"github.com/replicante-io/playbooks/agent/internal/driver/mysql"
	"github.com/replicante-io/playbooks/agent/internal/driver/opensearch"
	"github.com/replicante-io/playbooks/agent/internal/driver/patroni"
	"github.com/replicante-io/playbooks/agent/internal/driver/postgresql"
	"github.com/replicante-io/playbooks/agent/internal/driver/redis"
	"github.com/replicante-io/playbooks/agent/internal/driver/service"
)

// kinds lists the drivers.
var kinds = []driver.Kind{
	etcd.Kind,
	kafka.Kind,
	mongodb.Kind,
	mysql.Kind,
	opensearch.Kind,
	patroni.Kind,
	postgresql.Kind,
	redis.Kind,
	service.Kind,
}

// Try returns these errors only for the Redis driver.
var (
	ErrNoSentinel   = redis.ErrNoSentinel
	ErrSentinel     = redis.ErrSentinel
	ErrSentinelName = redis.ErrSentinelName
)
