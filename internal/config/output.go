package config

import (
	"regexp"
	"strconv"
	"time"

	"github.com/replicante-io/playbooks/internal/yamltree"
)

// Output configures how much command output an agent keeps.
type Output struct {
	MaxSize string        `key:"max_size" pattern:"size" usage:"disk space for the output of all actions, in MiB or GiB; with 0MiB, no output is kept"`
	TTL     time.Duration `key:"ttl" usage:"how long output is kept after the action has ended; at least 1m"`
}

var validSize = regexp.MustCompile(`^([0-9]{1,6})(MiB|GiB)$`)

// MaxBytes returns MaxSize in bytes.
func (o Output) MaxBytes() int64 {
	parts := validSize.FindStringSubmatch(o.MaxSize)
	if parts == nil {
		return 0
	}
	n, _ := strconv.ParseInt(parts[1], 10, 64) // cannot fail on at most six digits
	if parts[2] == "GiB" {
		return n << 30
	}
	return n << 20
}

func (o Output) check(s *source) {
	if !validSize.MatchString(o.MaxSize) {
		s.invalid("output.max_size", "%q is not a valid size; write for example 256MiB or 1GiB", o.MaxSize)
	}
	if o.TTL < time.Minute {
		s.invalid("output.ttl", "must be at least 1m, not %s", yamltree.FormatDuration(o.TTL))
	}
}
