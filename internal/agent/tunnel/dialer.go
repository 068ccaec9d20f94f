package tunnel

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/retry"
	"github.com/replicante-io/playbooks/internal/transport"
	"github.com/replicante-io/playbooks/membership"
)

const (
	// maxReplicas limits how many replica URLs an agent keeps from an announcement.
	maxReplicas = 32
	// firstMove and lastMove are the initial and the maximum backoff between an agent's attempts to move to its preferred replica.
	firstMove = 10 * time.Second
	lastMove  = 10 * time.Minute
)

// DialerConfig configures a Dialer.
type DialerConfig struct {
	Replicas      []string    // the initial URLs; the Dialer discovers more in announcements
	Discovered    *Discovered // may be nil
	Cluster, Node string
	Handler       http.Handler // serves the agent's API
	MaxBody       int64
	TLS           *transport.Credentials // nil disables TLS
	Log           hclog.Logger
}

// Dialer keeps a tunnel open to a replica. The tunnel carries the agent's API, and the registration of a membership.Remote.
//
// Each node ranks the replicas by a hash of its name and their URLs, and connects to the first replica that accepts it. So nodes
// spread evenly without coordination, and adding or removing a replica moves only that replica's share of the nodes.
type Dialer struct {
	config          DialerConfig
	client          *http.Client
	firstMove       time.Duration
	secondConnSlots chan struct{} // a semaphore for the extra connections that carry command output (see second.go)

	life    context.Context // ends when Close is called
	end     context.CancelFunc
	running sync.WaitGroup

	mu      sync.Mutex // no other lock is taken while mu is held
	number  int64      // the number of the latest tunnel
	learned []string
	spread  time.Duration
	last    *session // the session that Connect returned last; nil after a failure
	moved   *session // a session that is already open, for the next call of Connect
	moves   *retry.Backoff
}

// NewDialer returns a Dialer that has not dialled yet.
func NewDialer(c DialerConfig) *Dialer {
	c.Replicas = usable(c.Replicas)
	// Tunnel numbers start at the current time, so that a restarted agent does not reuse them.
	d := &Dialer{config: c, client: newClient(c.TLS), firstMove: firstMove, secondConnSlots: make(chan struct{}, maxSecondConns), number: time.Now().UnixMicro()}
	d.life, d.end = context.WithCancel(context.Background())
	return d
}

// Close closes all connections. No call of Connect may be running.
func (d *Dialer) Close() {
	d.mu.Lock()
	d.end()
	d.mu.Unlock()
	d.running.Wait()
}

// start runs work in a goroutine that Close waits for. It returns false after Close.
func (d *Dialer) start(work func()) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.life.Err() != nil {
		return false
	}
	d.running.Go(work)
	return true
}

// Connect opens a tunnel and returns its registration stream. It tries each replica once.
func (d *Dialer) Connect(ctx context.Context) (io.ReadWriteCloser, error) {
	d.mu.Lock()
	s, last := d.moved, d.last
	d.moved, d.last = nil, nil
	if s == nil {
		d.moves = retry.New(d.firstMove, lastMove)
	}
	d.mu.Unlock()
	if s == nil {
		var err error
		if s, err = d.reconnect(ctx, last); err != nil {
			return nil, err
		}
	}
	d.mu.Lock()
	d.last = s
	d.mu.Unlock()
	d.config.Log.Info("connected to a replicore process", "replica", s.url)
	d.start(func() { d.supervise(s) })
	return s, nil
}

// reconnect opens a new tunnel after a failure. The argument last is the failed session, or nil if there is none.
func (d *Dialer) reconnect(ctx context.Context, last *session) (*session, error) {
	urls := d.ranked()
	if last != nil {
		// Try the same replica without delay, in case only this connection failed. In that case there is no reconnect storm to
		// avoid, and the agent must be back before the replica removes the node's etcd key.
		if !last.dismissed.Load() {
			if s, err := d.open(ctx, last.url); err == nil {
				return s, nil
			}
		}
		urls = append(except(urls, []string{last.url}), last.url)
	}
	if !retry.Sleep(ctx, d.jitter()) {
		return nil, context.Cause(ctx)
	}
	return d.openAny(ctx, urls)
}

// jitter returns a random delay, so that the agents of a replica do not all reconnect at once.
func (d *Dialer) jitter() time.Duration {
	d.mu.Lock()
	defer d.mu.Unlock()
	return rand.N(d.spread + 1)
}

// openAny opens a tunnel to the first replica that accepts the connection.
func (d *Dialer) openAny(ctx context.Context, urls []string) (*session, error) {
	var reasons []string
	for _, url := range urls {
		s, err := d.open(ctx, url)
		if err == nil {
			return s, nil
		}
		reasons = append(reasons, err.Error())
	}
	return nil, errors.New(cmp.Or(strings.Join(reasons, "; "), "no other replicore process is known"))
}

// open opens a tunnel, and waits until the replica has asked the agent to register.
func (d *Dialer) open(ctx context.Context, url string) (*session, error) {
	d.mu.Lock()
	d.number++
	header := http.Header{headerNumber: {strconv.FormatInt(d.number, 10)}}
	d.mu.Unlock()
	conn, err := transport.DialUpgrade(transport.ExpectController(ctx), d.client, upgradeURL(url), transport.ProtocolAgent, header)
	if err != nil {
		return nil, explainRefusal(url, err)
	}
	s := newSession(d, url, conn)
	started := d.start(s.serve)
	if !started {
		_ = conn.Close()
		return nil, context.Canceled
	}
	silent := time.NewTimer(stepTimeout)
	defer silent.Stop()
	select {
	case <-s.opened:
		return s, nil
	case <-conn.Closed():
	case <-silent.C:
	case <-ctx.Done():
	}
	_ = conn.Close()
	return nil, fmt.Errorf("%s accepted the connection, but did not ask the agent to register", url)
}

// explainRefusal explains why the replica at url has refused a tunnel.
func explainRefusal(url string, err error) error {
	var refusal *transport.UpgradeError
	if !errors.As(err, &refusal) {
		return err
	}
	if refusal.Status == http.StatusUpgradeRequired || refusal.Status == http.StatusNotFound {
		return fmt.Errorf("%s cannot reach an agent without a port: upgrade all replicore processes, configure any proxy to forward HTTP Upgrade requests, "+
			"or set api.listen to an address", url)
	}
	var problem struct {
		Detail string `json:"detail"`
	}
	if json.Unmarshal(refusal.Body, &problem) == nil && problem.Detail != "" {
		return fmt.Errorf("%s refuses: %s", url, problem.Detail)
	}
	return err
}

// supervise moves the agent to a new tunnel if it prefers another replica, if the replica asks it to leave, or if a certificate of
// the tunnel expires. It returns when the registration of s ends.
func (d *Dialer) supervise(s *session) {
	var latest announcement
	var due, expired, stale <-chan time.Time
	// A tunnel keeps its original certificates, and so does a resumed TLS session. Redialling picks up renewed certificates only after the
	// old ones have expired, so wait until then. If a certificate has already expired, the clocks disagree and redialling would not help.
	if at, ok := s.trust.Expires(); ok && time.Until(at) > 0 {
		expired = time.After(time.Until(at))
	}
	for {
		select {
		case <-s.registered.Done():
			return
		case <-expired:
			stale = time.After(d.jitter())
			continue
		case <-stale:
			d.replace(s)
			return
		case latest = <-s.announced:
			d.recordReplicas(latest)
		case <-due:
			moved := d.move(s, latest)
			if moved {
				return
			}
			latest.Leave = false // the replica will ask again if necessary
		}
		due = nil
		if latest.Leave {
			due = time.After(d.jitter())
		} else if preferred := d.preferred(); preferred != "" && preferred != strings.TrimRight(latest.Self, "/") {
			due = time.After(d.jitter() + d.nextMove())
		}
	}
}

func (d *Dialer) nextMove() time.Duration {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.moves.Next()
}

// move opens another tunnel, and only then ends the registration of s. Requests in flight still get their answers.
func (d *Dialer) move(s *session, why announcement) bool {
	ctx, urls := s.registered, []string{d.preferred()}
	if why.Leave {
		ctx = transport.ExpectAnother(ctx)
		// Try the current URL last, because it may be a load balancer. If it leads to the same replica, that replica refuses.
		urls = append(except(d.ranked(), []string{s.url, why.Self}), s.url)
	}
	next, err := d.openAny(ctx, urls)
	if err != nil {
		level := hclog.Debug
		if why.Leave {
			level = hclog.Warn
		}
		d.config.Log.Log(level, "cannot move to another replicore process; keeping the current connection", "replica", s.url, "error", err)
		return false
	}
	d.config.Log.Info("moving to another replicore process", "from", s.url, "to", next.url, "asked", why.Leave)
	d.handOver(s, next)
	return true
}

// replace ends a session whose certificate has expired. It first tries to open a new tunnel to the same replica.
func (d *Dialer) replace(s *session) {
	next, err := d.open(s.registered, s.url)
	if err != nil {
		s.finish(fmt.Errorf("a certificate of the connection has expired: %w", err))
		return
	}
	d.handOver(s, next)
}

// handOver ends the registration of s, and hands the new session to the next call of Connect.
func (d *Dialer) handOver(s, next *session) {
	d.mu.Lock()
	wanted := d.last == s
	if wanted {
		d.moved = next
	}
	d.mu.Unlock()
	if !wanted {
		_ = next.Close()
		return
	}
	s.finish(membership.ErrMoved)
}

// recordReplicas records the replicas of an announcement. If the list has changed, it resets the backoff for moving.
func (d *Dialer) recordReplicas(a announcement) {
	replicas := usable(a.Replicas[:min(len(a.Replicas), maxReplicas)])
	d.start(func() { // a disk that hangs must not keep the agent from moving
		if err := d.config.Discovered.remember(replicas); err != nil {
			d.config.Log.Warn("cannot save the list of replicore processes, so the agent may not find all of them after a restart", "error", err)
		}
	})
	d.mu.Lock()
	defer d.mu.Unlock()
	if !slices.Equal(replicas, d.learned) {
		d.moves = retry.New(d.firstMove, lastMove)
	}
	d.learned, d.spread = replicas, time.Duration(min(max(a.SpreadMS, 0), int(maxSpread.Milliseconds())))*time.Millisecond
}

// preferred returns the URL of the live replica that this node ranks first; "" if none is known.
func (d *Dialer) preferred() string {
	d.mu.Lock()
	defer d.mu.Unlock()
	if len(d.learned) == 0 {
		return ""
	}
	return d.rank(d.learned)[0]
}

// ranked returns all known replicas in the order in which to try them. Configured replicas come first, because the agent may be
// behind a proxy and unable to reach the others.
func (d *Dialer) ranked() []string {
	d.mu.Lock()
	others := except(d.rank(d.learned), d.config.Replicas)
	d.mu.Unlock()
	return d.config.Discovered.After(append(d.rank(d.config.Replicas), others...))
}

// rank sorts URLs by rendezvous hashing.
func (d *Dialer) rank(urls []string) []string {
	weight := func(url string) uint64 {
		sum := sha256.Sum256([]byte(d.config.Cluster + "/" + d.config.Node + "@" + url))
		return binary.BigEndian.Uint64(sum[:])
	}
	return slices.SortedFunc(slices.Values(urls), func(a, b string) int { return cmp.Compare(weight(b), weight(a)) })
}

// usable returns the valid URLs, sorted, without duplicates or trailing slashes.
func usable(urls []string) []string {
	var valid []string
	for _, url := range urls {
		if wire.CheckURL(url) == nil {
			valid = append(valid, strings.TrimRight(url, "/"))
		}
	}
	slices.Sort(valid)
	return slices.Compact(valid)
}
