package replica

import (
	"context"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/replicante-io/playbooks/internal/etcd"
)

var certExpiry = prometheus.NewDesc("replicante_cert_expiry_seconds",
	"Time until a certificate expires. Covers this replicore process's own and trusted certificates, and those of etcd members.", []string{"certificate"}, nil)

// certificates is a Prometheus collector for the remaining lifetime of each certificate.
type certificates struct {
	Credentials
	members *etcd.MemberCertificates
}

// Describe implements prometheus.Collector.
func (c certificates) Describe(out chan<- *prometheus.Desc) { out <- certExpiry }

// Collect implements prometheus.Collector.
func (c certificates) Collect(out chan<- prometheus.Metric) {
	seen := map[string]bool{} // several connections may use the same file
	for _, credentials := range c.all() {
		for _, certificate := range credentials.Certificates() {
			if !seen[certificate.Name] {
				seen[certificate.Name] = true
				out <- prometheus.MustNewConstMetric(certExpiry, prometheus.GaugeValue, time.Until(certificate.NotAfter).Seconds(), certificate.Name)
			}
		}
	}
	for endpoint, first := range c.members.Expire(context.Background()) { // Expire has its own timeout
		out <- prometheus.MustNewConstMetric(certExpiry, prometheus.GaugeValue, time.Until(first.NotAfter).Seconds(), endpoint)
	}
}
