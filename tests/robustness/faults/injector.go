package faults

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/replicante-io/playbooks/internal/retry"
)

// ErrMissed means that a fault found nothing to break.
var ErrMissed = errors.New("missed")

// Result summarises the injected faults, and any misbehaviour that they revealed.
type Result struct {
	Injected map[string]int // keyed by kind
	Missed   int            // faults that found nothing to break, or came too late
	Wrong    []string       // descriptions of misbehaviour by the programs
}

// Injector injects a schedule of faults.
type Injector struct {
	inject   func(context.Context, Fault) (string, error)
	duration time.Duration
	log      func(format string, args ...any)
	begin    time.Time

	mu     sync.Mutex
	result Result
}

// NewInjector returns an Injector that stops injecting faults after the given duration. The callback inject() breaks and repairs one
// target, and returns the target's name. The callback is called concurrently. It must return ErrMissed if it finds no target, and
// another error if the target misbehaves.
func NewInjector(inject func(context.Context, Fault) (string, error), duration time.Duration, log func(format string, args ...any)) *Injector {
	return &Injector{inject: inject, duration: duration, log: log, result: Result{Injected: map[string]int{}}}
}

// Run injects the scheduled faults, with one goroutine per track. It returns when all faults are over, or ctx is cancelled.
func (in *Injector) Run(ctx context.Context, schedule []Fault) {
	in.begin = time.Now()
	var tracks sync.WaitGroup
	byTrack := map[string][]Fault{}
	for _, f := range schedule {
		byTrack[f.Track] = append(byTrack[f.Track], f)
	}
	for _, faults := range byTrack {
		tracks.Go(func() {
			for _, f := range faults {
				if !retry.Sleep(ctx, time.Until(in.begin.Add(f.At))) {
					return
				}
				if time.Since(in.begin) > in.duration { // the track is behind its schedule
					in.missed()
					continue
				}
				in.injectOne(ctx, f)
			}
		})
	}
	tracks.Wait()
}

// Result returns what was done so far.
func (in *Injector) Result() Result {
	in.mu.Lock()
	defer in.mu.Unlock()
	return Result{Injected: maps.Clone(in.result.Injected), Missed: in.result.Missed, Wrong: slices.Clone(in.result.Wrong)}
}

func (in *Injector) missed() {
	in.mu.Lock()
	defer in.mu.Unlock()
	in.result.Missed++
}

// wrong records that a program has misbehaved.
func (in *Injector) wrong(format string, args ...any) {
	in.mu.Lock()
	defer in.mu.Unlock()
	in.result.Wrong = append(in.result.Wrong, fmt.Sprintf(format, args...))
}

// injectOne injects a fault, and records and logs the result.
func (in *Injector) injectOne(ctx context.Context, f Fault) {
	at := time.Since(in.begin)
	name, err := in.inject(ctx, f)
	switch {
	case errors.Is(err, ErrMissed):
		in.missed()
	case err != nil:
		in.wrong("%s: %v", f.Kind(), err)
	default:
		in.mu.Lock()
		in.result.Injected[f.Kind()]++
		in.mu.Unlock()
		in.log("%7.1fs  %s: %s for %s", at.Seconds(), f.Kind(), name, f.Lasts)
		return
	}
	in.log("%7.1fs  %s: %v", at.Seconds(), f.Kind(), err)
}
