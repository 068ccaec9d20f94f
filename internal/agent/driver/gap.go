package driver

// GapKeeper is a Driver that may report record.ReasonMissedWrites. It keeps that reason in Facts.Memory until the server's data is replaced.
type GapKeeper interface {
	Driver
	// AcceptMissedWrites makes the next Status forget the writes that are missing so far.
	AcceptMissedWrites()
}
