package drivertest

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
)

// held simulates one person per node. All request a hold at the same moment, and each restarts the server by hand during the hold.
func (tr *trial) held() {
	tr.write(trickle)
	tr.recordBaseline()
	var granted atomic.Int32
	var people sync.WaitGroup
	for name := range tr.Agents {
		people.Go(func() {
			replictl := func(verb string) error {
				printed, exit, err := tr.Replictl(tr.T.Context(), ClusterID, "", "node", verb, name, "--timeout", "5m")
				if err == nil && exit != 0 {
					err = fmt.Errorf("exit code %d: %s", exit, printed)
				}
				return err
			}
			if err := replictl("hold"); err != nil {
				tr.T.Errorf("hold %s: %v", name, err)
				return
			}
			if granted.Add(1) > 1 {
				tr.T.Errorf("%s was granted beside another node", name)
			}
			err := errors.Join(tr.Server(name).Stop(), tr.Server(name).Start())
			granted.Add(-1)
			if err := errors.Join(err, replictl("release")); err != nil {
				tr.T.Errorf("restart and release %s: %v", name, err)
			}
		})
	}
	people.Wait()
	if !tr.T.Failed() {
		tr.judge(never)
	}
}
