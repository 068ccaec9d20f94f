package stream

import (
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/replicante-io/playbooks/election"
	"github.com/replicante-io/playbooks/internal/api/live"
	"github.com/replicante-io/playbooks/internal/api/view"
)

func TestALiveStreamBeatsThoughTheClockIsSetBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &Streams{Config: Config{Runs: &view.Runs{Memory: func() view.Memory { return nil }}}}
		s.Leader = func() (election.Leader, bool) { return election.Leader{}, false }
		sent := httptest.NewRecorder()
		stream := &liveStream{streams: s, shown: &live.Run{}, sender: newSender(sent)}
		for range 3 {
			if err := stream.sendBeat(); err != nil {
				t.Fatal(err)
			}
			stream.last.TS = stream.last.TS.Add(time.Hour)
			time.Sleep(beatInterval)
		}
		if n := strings.Count(sent.Body.String(), "event: beat"); n != 3 {
			t.Errorf("it has beaten %d times", n)
		}
	})
}
