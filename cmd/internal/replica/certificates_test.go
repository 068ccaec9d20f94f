package replica

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/replicante-io/playbooks/internal/etcd"
	"github.com/replicante-io/playbooks/record"
)

func TestTheMetricsWarnOfAnAuthorityWhenDoctorDoes(t *testing.T) {
	const day = 24 * time.Hour
	ends := func(name string, authority bool, left time.Duration) record.Certificate {
		return record.Certificate{Name: name, Authority: authority, NotBefore: time.Now().Add(-1000 * day), NotAfter: time.Now().Add(left)}
	}
	registry := prometheus.NewRegistry()
	registry.MustRegister(certificates{members: &etcd.MemberCertificates{}, inFiles: func() ([]record.Certificate, error) {
		return []record.Certificate{ends("issuer", true, 179*day), ends("root", true, 181*day), ends("own", false, day),
			ends("twice", true, -day), ends("twice", true, 900*day)}, nil
	}})
	answer := httptest.NewRecorder()
	promhttp.HandlerFor(registry, promhttp.HandlerOpts{}).ServeHTTP(answer, httptest.NewRequest(http.MethodGet, "/metrics", nil))
	const want = `gauge
replicante_ca_expires_soon{certificate="issuer"} 1
replicante_ca_expires_soon{certificate="root"} 0
replicante_ca_expires_soon{certificate="twice"} 1
`
	if got := answer.Body.String(); !strings.HasSuffix(got, want) {
		t.Errorf("want %s; got %s", want, got)
	}
}
