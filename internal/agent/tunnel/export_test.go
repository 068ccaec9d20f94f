package tunnel

import "time"

// SetFirstMove sets the delay before an agent first tries to move to its preferred replica.
func (d *Dialer) SetFirstMove(after time.Duration) { d.firstMove = after }
