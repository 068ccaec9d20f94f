package transport

import (
	"slices"
	"testing"
	"testing/synctest"
)

// A busy server prefers new connections, because the clients of the oldest connections have probably timed out.
func TestABusyServerCompletesBegunHandshakesAndThenTakesTheNewest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := &handshakes{free: 1}
		after := func(turns int) *turn {
			connection := &turn{of: h}
			for range turns {
				connection.take()
				connection.leave(false)
			}
			return connection
		}
		turns := map[string]*turn{"old": after(0), "begun": after(1), "trickling": after(maxUrgent), "closed": after(0), "new": after(0)}
		busy := after(0)
		busy.take()
		served := make(chan string, len(turns))
		for _, name := range []string{"trickling", "old", "begun", "closed", "new"} {
			go func() {
				if turns[name].take() {
					served <- name
				}
				turns[name].leave(true)
			}()
			synctest.Wait()
		}
		turns["closed"].leave(true)
		busy.leave(true)
		synctest.Wait()
		close(served)
		var order []string
		for name := range served {
			order = append(order, name)
		}
		if want := []string{"begun", "new", "old", "trickling"}; !slices.Equal(order, want) || h.free != 1 {
			t.Errorf("served %v and have %d turns free; want %v and 1", order, h.free, want)
		}
	})
}
