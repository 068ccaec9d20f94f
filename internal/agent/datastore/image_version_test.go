package datastore

import (
	"cmp"
	"testing"

	"github.com/replicante-io/playbooks/internal/agent/supervisor"
)

func TestAnImagesVersionIsReadWhereTheRunningImageHasItsOwn(t *testing.T) {
	type facts = map[string]string
	const label, tag = "org.opencontainers.image.version", supervisor.TagFact
	for _, c := range []struct {
		running   string
		now, next facts
		want      string
	}{
		{"15.8", facts{"PG_VERSION": "15.8-1.pgdg120+1", "GOSU_VERSION": "1.17"}, facts{"PG_VERSION": "16.4-1.pgdg120+2", "GOSU_VERSION": "1.18"}, "16.4"},
		{"10.11.9-MariaDB", facts{"MARIADB_VERSION": "1:10.11.9+maria~ubu2204"}, facts{"MARIADB_VERSION": "1:10.11.10+maria~ubu2204"}, "10.11.10"},
		{"8.0.1", facts{"URL": "https://example/tags/8.0.1.tar.gz"}, facts{"URL": "https://example/tags/8.0.2.tar.gz"}, "8.0.2"},
		{"7.0.14", facts{label: "22.04", tag: "latest"}, facts{label: "24.04", tag: "latest"}, ""},
		{"7.0.14", facts{"A": "7.0.14", "B": "7.0.14"}, facts{"A": "7.0.15", "B": "8.0.1"}, ""},
		{"15.8", facts{tag: "15-alpine"}, facts{tag: "16-alpine"}, "16"},
		{"15.8", facts{tag: "2024"}, facts{tag: "2025"}, ""},
		{"", facts{"A": "1.2", tag: "1"}, facts{"A": "1.3", tag: "2"}, ""},
	} {
		now, next := supervisor.Image{Facts: c.now}, supervisor.Image{Facts: c.next}
		if got := cmp.Or(versionByFacts(now, next, c.running), versionByTag(now, next, c.running)); got != c.want {
			t.Errorf("want %+v; got %q", c, got)
		}
	}
}
