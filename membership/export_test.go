package membership

import "time"

// SetTakeoverDelay sets how long a refused agent waits before it takes over a vacant node.
func SetTakeoverDelay(d time.Duration) { takeoverDelay = d }
