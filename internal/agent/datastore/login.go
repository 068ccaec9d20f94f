package datastore

import (
	"context"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/internal/retry"
)

// An open connection outlives its password and its certificate, but not a restart. So before a hand-over or a stop, the agent proves that
// it can log in again.

// refuseStaleLogin fails if the server answers on the driver's open connection, but turns a new one away.
func (a *attempt) refuseStaleLogin(ctx context.Context) error {
	const tries = 3 // a single dropped connection proves nothing
	if a.args.EvenUnknown || !a.server.latest.Load().answers() {
		return nil
	}
	rejected := a.server.logInAfresh(ctx)
	for try := 1; rejected != nil && try < tries && retry.Sleep(ctx, pollInterval); try++ {
		rejected = a.server.logInAfresh(ctx)
	}
	if rejected == nil || ctx.Err() != nil {
		return ctx.Err()
	}
	if now, _ := a.server.check(ctx); !now.answers() && !now.rejectsDriver() { // the server has gone down meanwhile
		return nil
	}
	return reason.Errorf("the agent cannot log in again, and would not see the server return, so nothing was stopped: %w", rejected).
		Advise("compare the agent's password and datastore.tls with what the server accepts now")
}

// logInAfresh queries the server through a second driver, with the credentials that the files have now. The first driver keeps its
// connections and what it has learned. The result is nil if the failure says nothing about the login after a restart: the server is
// down, hangs or has no free connection, or its own certificate has expired, and the restart may load a renewed one.
func (s *server) logInAfresh(ctx context.Context) error {
	if s.probe != nil || s.kind.Address == "" {
		return nil
	}
	s.using.RLock()
	config, files := s.config, *s.credentials
	s.using.RUnlock()
	config.LagGrace = new(driver.LagGrace)
	files.forget()
	if _, err := files.fill(&config); err != nil {
		return err
	}
	second, err := s.kind.Open(config)
	if err != nil {
		return err
	}
	defer second.Close()
	ctx, cancel := context.WithTimeout(ctx, s.timeout)
	defer cancel()
	_, err = second.Status(ctx)
	deadline, _ := ctx.Deadline()
	if err == nil || driver.Silence(err) != nil || s.outOfTime(deadline) || hasExpired(err) || s.kind.IsFull != nil && s.kind.IsFull(err) {
		return nil
	}
	return err
}
