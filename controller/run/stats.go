package run

// Stats counts what a runner has to do.
type Stats struct {
	MailboxInputs int // unread inputs
	Actions       int // actions being sent, followed or stopped
	FactRequests  int // active requests for facts
}

// Stats returns the current counts.
func (r *Runner) Stats() Stats {
	return Stats{MailboxInputs: r.mailbox.Len(), Actions: int(r.actions.Load()), FactRequests: int(r.requests.Load())}
}

// Close discards a runner that was never started. Waiting commands get ErrClosed.
func (r *Runner) Close() { r.mailbox.Close() }
