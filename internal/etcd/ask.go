package etcd

import (
	"context"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

const quickAnswer = 500 * time.Millisecond

// Ask calls ask() until an etcd member responds, at most once per member. The request must be idempotent.
//
// The client sends calls to the members in turn, and takes several seconds to notice a dead member. So each attempt gets only
// quickAnswer, or a quarter of timeout if that is shorter. The last attempt gets the full timeout.
func Ask(ctx context.Context, client *clientv3.Client, timeout time.Duration, ask func(ctx context.Context) error) error {
	for left := len(client.Endpoints()); ; left-- {
		attemptTimeout := min(quickAnswer, timeout/4)
		if left <= 1 {
			attemptTimeout = timeout
		}
		asking, cancel := context.WithTimeout(ctx, attemptTimeout)
		err := ask(asking)
		silent := asking.Err() != nil || status.Code(err) == codes.Unavailable
		cancel()
		if !silent || left <= 1 || ctx.Err() != nil {
			return err
		}
	}
}
