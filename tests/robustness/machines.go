package robustness

import (
	"context"
	"time"

	"github.com/replicante-io/playbooks/tests/robustness/faults"
	"github.com/replicante-io/playbooks/tests/robustness/lab"
	"github.com/replicante-io/playbooks/tests/robustness/validate"
)

// RunMachines runs the chaos test on lab machines, and injects faults into whole machines. Each cluster executes one run after
// another. The lab determines the size of the installation and its programs. The calling process must have been started by
// lab.Enter.
func RunMachines(ctx context.Context, config Config, prepared lab.Config) (Summary, error) {
	summary := Summary{Seed: config.Seed, Dir: config.Dir}
	begin := time.Now()
	log := config.logger()
	schedule := faults.MachineSchedule(config.Seed, config.Duration)
	config.show(schedule, log)
	site, err := lab.Install(ctx, prepared)
	if err != nil {
		return summary, err
	}
	if err := site.WithClocks(ctx); err != nil {
		return summary, err
	}
	before, err := validate.ReadStore(ctx, site.StoreURL(), database)
	if err != nil {
		return summary, err
	}
	runs, err := site.StartRuns(ctx)
	if err != nil {
		return summary, err
	}
	log("everything runs after %.0fs; the faults begin", time.Since(begin).Seconds())
	injector := faults.NewInjector(site.Break, config.Duration, log)
	config.inject(ctx, injector, schedule, site.Shared(), log)
	evidence, rejected, err := runs.End(ctx, config.SettleTimeout)
	if err != nil {
		return summary, err
	}
	if err := config.keep(evidence); err != nil {
		return summary, err
	}
	summary.judge(begin, before, evidence, injector.Result(), rejected)
	return summary, nil
}
