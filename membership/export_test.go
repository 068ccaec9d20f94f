package membership

import "time"

// SetHeirPatience changes how long a refused agent waits before it takes a node that has become free.
func SetHeirPatience(d time.Duration) { takeoverDelay = d }
