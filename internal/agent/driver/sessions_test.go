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
					_, _ = theirs.Write([]byte{0}) // the server greets, and then hangs
					_, _ = conn.Read([]byte{0})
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
			age(address, time.Hour)
			if err := ask(expired, "slow"); !errors.Is(err, context.DeadlineExceeded) {
				t.Errorf("want old sessions to count too; got %v", err)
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

// age makes the abandoned sessions of an address older.
func age(address string, by time.Duration) {
	sessions.Lock()
	defer sessions.Unlock()
	for s := range sessions.abandoned {
		if s.address == address {
			s.closed = s.closed.Add(-by)
		}
	}
}

func TestConnectionsThatNobodyAcceptsDoNotHideAServerForEver(t *testing.T) {
	holder, err := net.Listen("tcp", "127.0.0.1:0") // as Podman holds a published port
	if err != nil {
		t.Fatal(err)
	}
	defer holder.Close()
	address := holder.Addr().String()
	expired, cancel := context.WithDeadline(t.Context(), time.Now())
	defer cancel()
	try := func(result error) (sent int) {
		for range 5 {
			_ = Bounded(expired, address, "status", func() error {
				sent++
				if conn, err := (Config{}).Dial(t.Context(), address); err == nil && result != nil {
					_ = conn.Close()
				} else if err == nil {
					t.Cleanup(func() { _ = conn.Close() })
				}
				return result
			})
		}
		return sent
	}
	if sent := try(ErrNoAnswer); sent != 2 {
		t.Fatalf("want two requests at first; got %d", sent)
	}
	age(address, 4*time.Second)
	if sent := try(ErrNoAnswer); sent != 1 {
		t.Fatalf("want one more request after a while; got %d", sent)
	}
	age(address, 8*time.Second)
	if sent := try(nil); sent != 5 {
		t.Fatalf("want all requests sent once the server answers; got %d", sent)
	}
	if sent := try(ErrNoAnswer); sent != 2 {
		t.Errorf("want the old connections forgotten; got %d requests", sent)
	}
}
