package membership

import "time"

// SetTakeoverDelay sets how long a refused agent waits before it takes over a vacant node.
// An agent that was refused for three times as long is a clone.
func SetTakeoverDelay(d time.Duration) { takeoverDelay, cloneAfter = d, 3*d }
