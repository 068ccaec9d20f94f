package driver

import (
	"context"
	"errors"
	"net"
	"path/filepath"
	"testing"
	"time"
)

func TestARequestIsNotRepeatedWhileTheServerKeepsItsSessions(t *testing.T) {
	for _, c := range []struct {
		name, address string
		closesLate    bool
	}{{"over TCP", "127.0.0.1:0", false}, {"at a socket", filepath.Join(t.TempDir(), "s"), false}, {"if the client closes later", "127.0.0.1:0", true}} {
		t.Run(c.name, func(t *testing.T) {
			server, err := net.Listen(Network(c.address), c.address)
			if err != nil {
				t.Fatal(err)
			}
			defer server.Close()
			address, errGivenUp := server.Addr().String(), errors.New("given up")
			var kept []net.Conn // the server's ends
			ask := func(ctx context.Context, name string) error {
				var conn net.Conn
				err := Bounded(ctx, address, name, func() (err error) {
					if conn, err = (Config{}).Dial(t.Context(), address); err != nil {
						return err
					}
					theirs, err := server.Accept()
					if err != nil {
						return err
					}
					t.Cleanup(func() { _ = theirs.Close() })
					if kept = append(kept, theirs); !c.closesLate {
						_ = conn.Close()
					}
					return errGivenUp
				})
				if conn != nil {
					_ = conn.Close()
				}
				return err
			}
			expired, cancel := context.WithDeadline(t.Context(), time.Now())
			defer cancel()
			for range 5 {
				err = ask(expired, "slow")
			}
			if len(kept) != 2 || !errors.Is(err, context.DeadlineExceeded) {
				t.Fatalf("want two sessions, and then a timeout; got %d and %v", len(kept), err)
			}
			if err := ask(expired, "other"); !errors.Is(err, errGivenUp) {
				t.Errorf("want another request to be sent; got %v", err)
			}
			_ = kept[0].Close()
			patient, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			if err := ask(patient, "slow"); !errors.Is(err, errGivenUp) {
				t.Errorf("want the request to be sent once a session has ended; got %v", err)
			}
		})
	}
}
