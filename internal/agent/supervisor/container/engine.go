// Package container is the supervisor of a server in a container of Docker or Podman, run by root. It uses the Docker API, which both
// engines serve.
//
// Whoever has started a container has chosen its labels and mounts. So they never make the agent run a program. Only the agent's file names
// the files of Compose.
package container

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"os/exec"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/containerd/errdefs"
	api "github.com/moby/moby/api/types/container"
	"github.com/moby/moby/client"

	"github.com/replicante-io/playbooks/internal/agent/machine"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/internal/agent/supervisor"
	"github.com/replicante-io/playbooks/internal/agent/units"
	"github.com/replicante-io/playbooks/internal/retry"
)

// The sockets of the engines. Podman has its own only if podman.socket is enabled.
const (
	dockerSocket  = "/run/docker.sock"
	podmanSocket  = "/run/podman/podman.sock"
	privateSocket = "/run/replicante-podman.sock"
)

// Engine is a client of one engine. It connects on first use, and is safe for concurrent use.
type Engine struct {
	name    string // machine.Docker or machine.Podman
	systemd *units.Manager
	run     func(*exec.Cmd) error
	api     *client.Client
	// lastRead is the last image that has been read in a registry.
	lastRead atomic.Pointer[supervisor.Image]
}

// NewEngine returns the client of machine.Docker or machine.Podman. The function run runs a command as a child of this process.
func NewEngine(name string, systemd *units.Manager, run func(*exec.Cmd) error) *Engine {
	e := &Engine{name: name, systemd: systemd, run: run}
	e.api, _ = client.New(client.WithHost("unix://"+dockerSocket), // these options are valid
		client.WithDialContext(func(ctx context.Context, _, _ string) (net.Conn, error) { return e.dial(ctx) }))
	return e
}

// Close closes the idle connections.
func (e *Engine) Close() { _ = e.api.Close() }

// String returns the engine's name for people.
func (e *Engine) String() string { return strings.ToUpper(e.name[:1]) + e.name[1:] }

func (e *Engine) dial(ctx context.Context) (net.Conn, error) {
	dial := func(path string) (net.Conn, error) { return (&net.Dialer{}).DialContext(ctx, "unix", path) }
	if e.name == machine.Docker && !machine.AnyRuns("dockerd") { // its socket would start an engine that somebody has stopped
		return nil, &net.OpError{Op: "dial", Net: "unix", Err: syscall.ECONNREFUSED}
	} else if e.name == machine.Docker {
		return dial(dockerSocket)
	}
	if conn, err := dial(podmanSocket); err == nil {
		return conn, nil
	}
	// Podman has no daemon. So systemd runs its API outside the agent's sandbox, until that has been idle for some seconds.
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	for {
		conn, err := dial(privateSocket)
		if err == nil {
			return conn, nil
		}
		program, err := exec.LookPath("podman")
		if err == nil {
			err = e.systemd.Serve(ctx, "replicante-podman.service", "Podman's API for the Replicante agent", program, "system", "service", "--time=5", "unix://"+privateSocket)
		}
		if err != nil || !retry.Sleep(ctx, 20*time.Millisecond) {
			return nil, errors.Join(err, ctx.Err())
		}
	}
}

// socket returns the path at which the engine answers now.
func (e *Engine) socket(ctx context.Context) (string, error) {
	conn, err := e.dial(ctx)
	if err != nil {
		return "", e.failed(err)
	}
	defer conn.Close()
	return conn.RemoteAddr().String(), nil
}

// failed rewords the error of a call. It returns nil for nil.
func (e *Engine) failed(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, fs.ErrPermission) || os.Geteuid() != 0 && client.IsErrConnectionFailed(err):
		return reason.Errorf("only root can ask %s", e)
	case !client.IsErrConnectionFailed(err):
		return fmt.Errorf("%s: %w", e, err)
	case e.name == machine.Docker:
		return reason.Errorf("%s does not answer at %s", e, dockerSocket).Advise("see systemctl status docker")
	}
	return reason.Errorf("%s does not answer at %s", e, podmanSocket).Advise("run systemctl enable --now podman.socket")
}

// container is what the engine says about a container.
type container struct{ api.InspectResponse }

// inspect returns nil if the engine has no such container.
func (e *Engine) inspect(ctx context.Context, nameOrID string) (*container, error) {
	result, err := e.api.ContainerInspect(ctx, nameOrID, client.ContainerInspectOptions{})
	c := &container{result.Container}
	c.Name = strings.TrimPrefix(c.Name, "/")
	switch {
	case errdefs.IsNotFound(err):
		return nil, nil
	case err != nil:
		return nil, e.failed(err)
	case c.Name != nameOrID && c.ID != nameOrID: // a name such as db is also the beginning of an ID
		return nil, nil
	case c.State == nil || c.Config == nil || c.HostConfig == nil || c.NetworkSettings == nil:
		return nil, fmt.Errorf("%s describes container %s only in part", e, nameOrID)
	}
	return c, nil
}

// has reports whether a process runs in the container.
func (c *container) has(pid int) bool {
	in := machine.ContainerOf(pid)
	return c != nil && !in.Rootless && in.ID == c.ID && in.Init == c.State.Pid
}

func (c *container) created() time.Time {
	at, _ := time.Parse(time.RFC3339Nano, c.Created) // without a time, everything has changed since
	return at
}

// variables returns assignments of the form NAME=VALUE as a map.
func variables(assignments []string) map[string]string {
	values := map[string]string{}
	for _, assignment := range assignments {
		name, value, _ := strings.Cut(assignment, "=")
		values[name] = value
	}
	return values
}
