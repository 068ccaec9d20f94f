package datastore

import (
	"time"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/config"
)

// The fake servers in these tests never change by themselves, so short timeouts are enough.
func init() {
	stopTimeout, finishTimeout, snapshotRetries = 300*time.Millisecond, 300*time.Millisecond, 0
	stopDelay, slowCheckWait, idleTime = 100*time.Millisecond, time.Second, 100*time.Millisecond
	loginRetries, proofTime, progressDelay, progressInterval = 0, 100*time.Millisecond, 0, 10*time.Millisecond
}

// UseDriver replaces the driver. The facts still come from the probe.
func (d *Datastore) UseDriver(fake driver.Driver) { d.server.driver = fake }

// LagGrace returns driver.Config.LagGrace.
func (d *Datastore) LagGrace() *driver.LagGrace { return d.server.config.LagGrace }

// RestartInPlace replaces the hand-over command with "primary: in_place".
func (d *Datastore) RestartInPlace() {
	d.file.Replace.HandOver, d.file.Primary = "", config.Choices{config.PrimaryInPlace}
}

// ShowLog sets datastore.show_log.
func (d *Datastore) ShowLog(on bool) { d.file.ShowLog = on }

// UseSecondDriver replaces the driver with which the agent logs in afresh.
func (d *Datastore) UseSecondDriver(open func(driver.Config) (driver.Driver, error)) {
	d.server.kind.Open = open
}

// UsePrograms sets the names of the server's processes.
func (d *Datastore) UsePrograms(names ...string) { d.kind.Programs = names }
