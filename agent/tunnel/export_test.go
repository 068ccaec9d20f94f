package tunnel

import "time"

// SetFirstMove has an agent go sooner to the replica that it prefers.
func (d *Dialer) SetFirstMove(after time.Duration) { d.firstMove = after }
