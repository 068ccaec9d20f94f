package lab

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/replicante-io/playbooks/internal/retry"
	"github.com/replicante-io/playbooks/tests/robustness/cluster"
)

// Delay adds latency and jitter to all of the machine's traffic, until the returned function is called.
//
// Not every kernel can delay packets. The machine is therefore moved to its own bridge, and user-space programs forward the packets
// between that bridge and the shared bridge.
func (m *Machine) Delay(ctx context.Context, by, jitter time.Duration) (end func(context.Context) error, err error) {
	own, near, far, socket := "own", "near", "far", filepath.Join(m.lab.dir, "delay")
	ip := func(args ...string) error { return run(ctx, "ip", args...) }
	if err := errors.Join(
		ip("link", "add", own, "type", "bridge"), ip("link", "set", own, "up"),
		ip("tuntap", "add", near, "mode", "tap"), ip("link", "set", near, "master", own, "up"),
		ip("tuntap", "add", far, "mode", "tap"), ip("link", "set", far, "master", bridge, "up")); err != nil {
		return nil, err
	}
	// Both programs exit when stdin is closed, so give them a FIFO that stays open.
	start := func(name, program string) (*cluster.Process, error) {
		input := filepath.Join(m.lab.dir, name+".input")
		return cluster.StartProcess(filepath.Join(m.lab.dir, name+".log"), nil, "/bin/sh", "-c", fmt.Sprintf("rm -f %[1]s; mkfifo %[1]s; exec %[2]s <>%[1]s", input, program))
	}
	hub, err := start("hub", fmt.Sprintf("vde_switch --hub --tap %s --sock %s", near, socket))
	if err != nil {
		return nil, err
	}
	for _, err := os.Stat(filepath.Join(socket, "ctl")); err != nil; _, err = os.Stat(filepath.Join(socket, "ctl")) {
		if !retry.Sleep(ctx, 10*time.Millisecond) {
			return nil, ctx.Err()
		}
	}
	wire, err := start("wire", fmt.Sprintf("wirefilter -v %s:tap://%s -d %d+%d", socket, far, by.Milliseconds(), jitter.Milliseconds()))
	if err != nil {
		return nil, err
	}
	if err := ip("link", "set", m.port(), "master", own); err != nil {
		return nil, err
	}
	return func(ctx context.Context) error {
		err := run(ctx, "ip", "link", "set", m.port(), "master", bridge)
		wire.Kill()
		hub.Kill()
		return errors.Join(err, run(ctx, "ip", "link", "delete", near), run(ctx, "ip", "link", "delete", far), run(ctx, "ip", "link", "delete", own), os.RemoveAll(socket))
	}, nil
}
