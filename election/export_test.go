package election

import "time"

// SetSilence sets how long a peer may be silent. The default is the lease's TTL.
func (c *Candidate) SetSilence(d time.Duration) { c.detector.silence = d }
