package kafka

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/replicante-io/playbooks/internal/agent/driver"
)

// mechanisms returns the SASL mechanism for the login, or nil if no user is configured.
func mechanisms(c driver.Config) ([]sasl.Mechanism, error) {
	name, secret := strings.ToUpper(c.Options["sasl"]), scram.Auth{User: c.User, Pass: c.Password}
	switch {
	case c.User == "" && c.Password == "" && name == "":
		return nil, nil
	case c.User == "":
		return nil, errors.New("datastore.password and datastore.options.sasl need datastore.user")
	case name == "PLAIN":
		return []sasl.Mechanism{plain.Auth{User: c.User, Pass: c.Password}.AsMechanism()}, nil
	case name == "SCRAM-SHA-256":
		return []sasl.Mechanism{secret.AsSha256Mechanism()}, nil
	case name == "SCRAM-SHA-512":
		return []sasl.Mechanism{secret.AsSha512Mechanism()}, nil
	}
	return nil, errors.New("with datastore.user, datastore.options.sasl must be PLAIN, SCRAM-SHA-256 or SCRAM-SHA-512")
}

// client sends all its requests to a single listener.
type client struct {
	config  driver.Config
	login   []sasl.Mechanism
	address string
	cached  atomic.Pointer[kgo.Client]
}

func (c *client) connect() (connected *kgo.Client, fresh bool, err error) {
	if cached := c.cached.Load(); cached != nil {
		return cached, false, nil
	}
	connected, err = kgo.NewClient(kgo.SeedBrokers(c.address), kgo.ClientID("repliagent"), kgo.SASL(c.login...), kgo.DisableClientMetrics(),
		kgo.Dialer(func(ctx context.Context, _, _ string) (net.Conn, error) { return c.config.Dial(ctx, c.address) }))
	if err == nil && !c.cached.CompareAndSwap(nil, connected) {
		connected.Close()
		return c.connect()
	}
	return connected, true, err
}

func (c *client) drop(connected *kgo.Client) {
	if connected != nil && c.cached.CompareAndSwap(connected, nil) {
		connected.Close()
	}
}

func (c *client) close() { c.drop(c.cached.Load()) }

// Request implements kmsg.Requestor. If a cached connection fails, Request retries once on a new connection.
// All requests are idempotent.
func (c *client) Request(ctx context.Context, request kmsg.Request) (kmsg.Response, error) {
	for again := true; ; again = false {
		connected, fresh, err := c.connect()
		if err != nil {
			return nil, err
		}
		stop := context.AfterFunc(ctx, func() { c.drop(connected) }) // only closing the client aborts a handshake with a hung server
		var answer kmsg.Response
		err = driver.Bounded(ctx, c.address, kmsg.NameForKey(request.Key()), func() (err error) {
			answer, err = connected.SeedBrokers()[0].Request(ctx, request)
			return err
		})
		stop()
		if err == nil {
			return answer, nil
		}
		c.drop(connected)
		if ctx.Err() != nil {
			return nil, fmt.Errorf("%w to %s in time", driver.ErrNoAnswer, kmsg.NameForKey(request.Key()))
		}
		if fresh || !again {
			return nil, err
		}
	}
}

// refusal returns an error for the first nonzero error code, or nil. It omits the server's message, which can be a dump of the request.
func refusal(what string, codes ...int16) error {
	for _, code := range codes {
		if code != 0 {
			return fmt.Errorf("%s: %s", what, errorName(code))
		}
	}
	return nil
}

// errorName returns Kafka's name for a nonzero error code, or the number if the code is unknown.
func errorName(code int16) string {
	if known := kerr.TypedErrorForCode(code); known.Code == code {
		return known.Message
	}
	return fmt.Sprint("code ", code)
}

// readConfigs reads the given keys for each named broker or topic. If Kafka rejects a name, the result "failed" maps that name to
// the error code.
func readConfigs(ctx context.Context, from kmsg.Requestor, kind kmsg.ConfigResourceType, names []string, keys ...string) (
	values map[string]map[string]string, failed map[string]int16, err error,
) {
	request := kmsg.NewPtrDescribeConfigsRequest()
	for _, name := range names {
		request.Resources = append(request.Resources, kmsg.DescribeConfigsRequestResource{ResourceType: kind, ResourceName: name, ConfigNames: keys})
	}
	answer, err := request.RequestWith(ctx, from)
	if err != nil {
		return nil, nil, err
	}
	values, failed = map[string]map[string]string{}, map[string]int16{}
	for _, resource := range answer.Resources {
		if resource.ErrorCode != 0 {
			failed[resource.ResourceName] = resource.ErrorCode
			continue
		}
		values[resource.ResourceName] = map[string]string{}
		for _, setting := range resource.Configs {
			if setting.Value != nil {
				values[resource.ResourceName][setting.Name] = *setting.Value
			}
		}
	}
	return values, failed, nil
}
