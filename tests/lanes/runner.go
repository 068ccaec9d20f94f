package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// runner runs parts side by side, as far as the processors allow.
type runner struct {
	tests   []test
	cores   float64
	commit  string // see cleanCommit
	verbose bool
	out     io.Writer
}

// run starts each part as soon as it may, and returns the attempts. A part does not run if a part that it needs has not passed.
func (r runner) run(ctx context.Context, parts []*part) (attempts []attempt) {
	ended, live := make(chan attempt), len(parts) == 1 || r.verbose
	waiting, running := slices.Clone(parts), []*part{}
	for {
		for ctx.Err() == nil {
			at := next(waiting, running, attempts, r.cores)
			if at < 0 {
				break
			}
			p := waiting[at]
			waiting, running = slices.Delete(waiting, at, at+1), append(running, p)
			go func() { ended <- r.attempt(ctx, p, live) }()
		}
		if len(running) == 0 {
			return attempts
		}
		if len(parts) > 1 {
			fmt.Fprintf(r.out, "%s running: %s; %d more to come\n", time.Now().Format(time.TimeOnly), strings.Join(namesOf(running), " "), len(waiting))
		}
		a := <-ended
		attempts, running = append(attempts, a), keep(running, func(p *part) bool { return p.Name != a.Part })
		if live {
			continue
		}
		fmt.Fprintf(r.out, "%s %s: %s after %s\n", time.Now().Format(time.TimeOnly), a.Part, a.Result, clock(a.Took))
		if log, err := os.ReadFile(a.Log); err == nil && a.Result != passed && a.Result != interrupted {
			fmt.Fprintf(r.out, "%s\n", log)
		}
	}
}

// next returns the index of the first waiting part that may start, or -1. Parts without cores run one at a time, beside the others.
func next(waiting, running []*part, ended []attempt, cores float64) int {
	const rounding = 1e-6
	used, background := 0.0, false
	for _, p := range running {
		used, background = used+p.Cores, background || p.Cores == 0
	}
	return slices.IndexFunc(waiting, func(p *part) bool {
		switch {
		case slices.ContainsFunc(p.Needs, func(name string) bool { return latest(ended, name).Result != passed }):
			return false
		case p.Cores == 0:
			return !background
		}
		return used == 0 || used+p.Cores <= cores+rounding
	})
}

// attempt runs a part. It saves the attempt first, so that even a kill of this program leaves a row in the table.
func (r runner) attempt(ctx context.Context, p *part, live bool) attempt {
	a := attempt{Part: p.Name, Commit: r.commit, Result: interrupted, Began: time.Now()}
	a.Log = filepath.Join(resultsDir, p.Name+a.Began.Format("-0102-150405.000")+".log")
	save := func() error {
		if cleanCommit() != a.Commit {
			a.Commit = ""
		}
		if p.narrowed {
			return nil
		}
		return a.save()
	}
	err := errors.Join(os.MkdirAll(resultsDir, 0o755), save())
	if err == nil {
		err = r.execute(ctx, p, &a, live)
	}
	if err == nil {
		err = save()
	}
	if err != nil {
		fmt.Fprintf(os.Stderr, "gotest: %s: %v\n", p.Name, err)
		a.Result = failed
	}
	return a
}

// execute runs the part's command, and fills in the attempt. It returns an error only if the command could not run.
func (r runner) execute(ctx context.Context, p *part, a *attempt, live bool) error {
	limited := ctx
	if !p.narrowed { // the flags of a user, such as -count, may need any time
		var cancel context.CancelFunc
		limited, cancel = context.WithTimeout(ctx, p.timeout()+10*time.Minute) // go test times out first, and shows where the tests hang
		defer cancel()
	}
	command, err := p.command(limited, r.tests)
	if err != nil {
		return err
	}
	cut, err := tie(command)
	if err != nil {
		return err
	}
	defer cut() // leftover servers would slow the later parts
	compileTimes, err := filepath.Abs(a.Log + ".compile")
	if err != nil {
		return err
	}
	defer os.Remove(compileTimes)
	log, err := os.Create(a.Log)
	if err != nil {
		return err
	}
	defer log.Close()
	report := newReport(log, r.verbose)
	if live {
		report.out = io.MultiWriter(log, r.out)
	}
	command.Env, command.Stdout, command.Stderr = append(command.Env, "COMPILE_TIMES="+compileTimes), report, report
	if err := command.Run(); command.ProcessState == nil {
		return err
	}
	report.finish()

	state := command.ProcessState
	a.Took, a.Compiling = time.Since(a.Began), sumOfSeconds(compileTimes)
	a.Processor = max(0, state.UserTime()+state.SystemTime()-a.Compiling)
	a.Passed, a.Failed, a.Skipped, a.Slowest = report.passed, len(report.failures), report.skips(), slowest(report.timed)
	switch {
	case ctx.Err() != nil:
		a.Result = interrupted
	case limited.Err() != nil:
		a.Result = timedOut
	case !state.Success() || a.Failed > 0:
		a.Result = failed
		fmt.Fprintf(report.out, "%s: %s\n", p.Name, state)
	case a.Skipped > 0:
		a.Result = incomplete
	case p.Run == "" && a.Passed == 0 && !p.narrowed:
		a.Result = failed
		fmt.Fprintf(report.out, "%s: no test has run; check -run and -skip in the part's flags and in $GOFLAGS\n", p.Name)
	default:
		a.Result = passed
	}
	return nil
}

// sumOfSeconds adds up the numbers that tools/toolexec has written. The file is missing if nothing was compiled.
func sumOfSeconds(file string) (sum time.Duration) {
	text, _ := os.ReadFile(file)
	for number := range strings.FieldsSeq(string(text)) {
		seconds, _ := time.ParseDuration(number + "s")
		sum += seconds
	}
	return sum
}
