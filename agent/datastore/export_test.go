package datastore

import "time"

// The fake servers in these tests never change by themselves, so short timeouts are enough.
func init() { stopTimeout, finishTimeout = 300*time.Millisecond, 300*time.Millisecond }
