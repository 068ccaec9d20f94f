package etcd_test

import (
	"context"
	"net"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"github.com/replicante-io/playbooks/internal/etcd"
)

// logins is a fake etcd that accepts logins and rejects every token.
type logins struct {
	pb.UnimplementedAuthServer
	pb.UnimplementedKVServer
	tokens [][]string // the tokens sent with each login
}

func (l *logins) Authenticate(ctx context.Context, _ *pb.AuthenticateRequest) (*pb.AuthenticateResponse, error) {
	sent, _ := metadata.FromIncomingContext(ctx)
	l.tokens = append(l.tokens, sent.Get(rpctypes.TokenFieldNameGRPC))
	return &pb.AuthenticateResponse{Header: &pb.ResponseHeader{}, Token: "old.1000"}, nil
}

func (l *logins) Range(context.Context, *pb.RangeRequest) (*pb.RangeResponse, error) {
	if len(l.tokens) < 3 {
		return nil, rpctypes.ErrGRPCInvalidAuthToken
	}
	return &pb.RangeResponse{Header: &pb.ResponseHeader{}}, nil
}

func TestALoginDoesNotCarryAnOldToken(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	seen, server := &logins{}, grpc.NewServer()
	pb.RegisterAuthServer(server, seen)
	pb.RegisterKVServer(server, seen)
	go func() { _ = server.Serve(listener) }()
	defer server.Stop()
	client, err := etcd.Dial(etcd.DialConfig{Endpoints: []string{"http://" + listener.Addr().String()}, Username: "replicante", Password: "secret"})
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	if _, err := client.Get(t.Context(), "/"); err != nil {
		t.Fatal(err)
	}
	if len(seen.tokens) != 3 {
		t.Errorf("logged in %d times, want 3", len(seen.tokens))
	}
	for i, tokens := range seen.tokens {
		if len(tokens) > 0 {
			t.Errorf("login %d carried %q", i, tokens)
		}
	}
}
