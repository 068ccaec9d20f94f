package datastore

import "time"

// The tests wait for servers that never change, so they need not wait long.
func init() { stopPatience, finishPatience = 300*time.Millisecond, 300*time.Millisecond }
