package datastore

import (
	"testing"

	"github.com/replicante-io/playbooks/internal/agent/driver/recorded"
	"github.com/replicante-io/playbooks/internal/config"
)

func TestADriversOwnSectionIsAcceptedOnlyForThatDriverAndItsPasswordIsReread(t *testing.T) {
	passwords := map[string]string{"server.pw": "server", "sentinel.pw": "old"}
	c := Config{DataDir: t.TempDir(), File: config.Datastore{Driver: "postgresql", Address: "127.0.0.1:7001",
		Password: &config.Secret{File: "server.pw"},
		Sentinel: &config.Sentinel{Address: "127.0.0.1:8001", Password: &config.Secret{File: "sentinel.pw"}}}}
	c.Secret = func(s *config.Secret) func() (string, error) {
		return func() (string, error) { return passwords[s.File], nil }
	}
	_, err := New(c)
	recorded.Error(t, err, "datastore.sentinel: is only for the driver redis")

	c.File.Driver = "redis"
	d, err := New(c) // opens no connection
	if err != nil {
		t.Fatal(err)
	}
	defer d.Close()
	passwords["sentinel.pw"] = ""
	recorded.Error(t, d.server.reopenDriver(), "datastore.sentinel.password cannot be used: it is empty")
	recorded.Text(t, "the Sentinel's password", d.server.config.Keys["sentinel.password"], "old")

	passwords["sentinel.pw"] = "new"
	recorded.Error(t, d.server.reopenDriver(), "")
	recorded.Text(t, "the Sentinel's password", d.server.config.Keys["sentinel.password"], "new")
	recorded.Text(t, "the server's password", d.server.config.Password, "server")
}
