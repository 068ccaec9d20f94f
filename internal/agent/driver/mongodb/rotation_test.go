//go:build outside

package mongodb

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/options"

	"github.com/replicante-io/playbooks/tests/drivertest"
	"github.com/replicante-io/playbooks/tests/testenv"
)

func TestCredentialsAreRotatedAsTheManualSays(t *testing.T) {
	t.Parallel()
	testenv.Program(t, "mongosh", "mongosh")
	drivertest.RunRotation(t, func(in *drivertest.Lab) drivertest.Rotation {
		l := replicated(in, nil, nil, nil)
		l.do(l.Servers[0], &root, "createUser", "app", bson.M{"pwd": "OLD", "roles": bson.A{"readWriteAnyDatabase"},
			"authenticationRestrictions": bson.A{bson.M{"clientSource": bson.A{"127.0.0.0/8"}}}})
		with := func(as drivertest.Login, use func(*lab) error) error {
			client, err := mongo.Connect(options.Client().SetHosts(slices.Clone(l.addresses)).SetReplicaSet("rs0").SetTLSConfig(as.TLS).
				SetRetryWrites(false).SetAuth(options.Credential{Username: as.User, Password: as.Password}))
			if err != nil {
				return err
			}
			defer disconnect(client)
			return use(&lab{set: client})
		}
		return drivertest.Rotation{Heading: "MongoDB", Old: drivertest.Login{User: "app", Password: "OLD"}, NewUser: "app-2",
			CheckNewUser: func() {
				got := l.do(l.Servers[0], &root, "usersInfo", "app-2", bson.M{"showAuthenticationRestrictions": true}).String()
				if !strings.Contains(got, "127.0.0.0/8") {
					t.Errorf("want the old user's restriction; got %s", got)
				}
			},
			SetAgentPassword: func(password string) {
				l.do(l.Servers[0], &root, "updateUser", "replicante", bson.M{"pwd": password, "writeConcern": bson.M{"w": len(l.Servers)}})
			},
			Write: func(ctx context.Context, as drivertest.Login, n int) error {
				return with(as, func(l *lab) error { return l.Write(ctx, n) })
			},
			Written: func(ctx context.Context, as drivertest.Login) (stored map[int]bool, err error) {
				err = with(as, func(l *lab) (err error) {
					stored, err = l.Written(ctx)
					return err
				})
				return stored, err
			},
			Adapt: func(s *drivertest.Server) []string {
				files := l.ClientFiles()
				return []string{"127.0.0.1:27017", l.address(s), "/etc/mongodb/tls/server.pem", filepath.Join(l.Dir, drivertest.Pair), "mongosh",
					fmt.Sprintf("HOME=%s mongosh --port %s --tls --tlsCAFile %s --tlsCertificateKeyFile %s -u root -p %s",
						l.Dir, strings.TrimPrefix(l.address(s), "127.0.0.1:"), files.CAFile, files.CertFile, root.Password)}
			}}
	})
}
