package datastore_test

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/record"
)

// secondDriver is a driver with new connections, whose Status fails with the result of logIn().
type secondDriver struct {
	*primary
	logIn func() error
}

func (s secondDriver) Status(context.Context) (driver.Facts, error) { return driver.Facts{}, s.logIn() }

func (p *primary) logsInWith(logIn func() error) {
	p.store.UseSecondDriver(func(driver.Config) (driver.Driver, error) { return secondDriver{p, logIn}, nil })
}

func TestNothingIsHandedOverOrStoppedIfOnlyTheOpenConnectionWorks(t *testing.T) {
	p := new(primary).start(t)
	p.logsInWith(func() error { return errors.New("remote error: tls: unknown certificate authority") })
	for _, kind := range []string{record.ActionHandOver, record.ActionLeave} {
		if said := string(p.want(kind, firstTry, wire.CodeFailed, 0).Error); !strings.Contains(said, "cannot log in again") || !strings.Contains(said, "unknown certificate") {
			t.Errorf("%s: want the refusal with its cause; got %s", kind, said)
		}
	}
	p.with(func() { p.moved = true })
	p.want(record.ActionLeave, firstTry, wire.CodeFailed, 0)
	p.want(record.ActionLeave, `{"run_retries": 0, "even_unknown": true}`, "", 0)
}

func TestAFreshLoginThatProvesNothingRefusesNoStop(t *testing.T) {
	always := func(err error) func(*primary, int32) error { return func(*primary, int32) error { return err } }
	for name, logIn := range map[string]func(p *primary, try int32) error{
		"it succeeds":                          always(nil),
		"the server hangs":                     always(context.DeadlineExceeded),
		"nothing listens":                      always(syscall.ECONNREFUSED),
		"the server is full":                   always(errors.New("ERR max number of clients reached")),
		"the server's certificate has expired": always(fmt.Errorf("tls: %w", x509.CertificateInvalidError{Reason: x509.Expired})),
		"one connection is dropped": func(_ *primary, try int32) error {
			if try == 1 {
				return io.EOF
			}
			return nil
		},
		"the server dies": func(p *primary, _ int32) error {
			p.with(func() { p.down = true })
			return io.EOF
		},
	} {
		t.Run(name, func(t *testing.T) {
			p := (&primary{moved: true}).start(t)
			var tries atomic.Int32
			p.logsInWith(func() error { return logIn(p, tries.Add(1)) })
			p.want(record.ActionLeave, firstTry, "", 0)
		})
	}
}
