package replica

import (
	"context"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/replicante-io/playbooks/internal/etcd"
	"github.com/replicante-io/playbooks/record"
)

var certExpiry = prometheus.NewDesc("replicante_cert_expiry_seconds",
	"Time until a certificate expires. Covers this replicore process's own and trusted certificates, and those of etcd members.", []string{"certificate"}, nil)

var authorityExpiresSoon = prometheus.NewDesc("replicante_ca_expires_soon",
	"1 if a root or an issuing certificate is due for replacement or has expired, by the rule of `replictl doctor`. Otherwise 0.", []string{"certificate"}, nil)

// certificates is a Prometheus collector for the remaining lifetime of each certificate.
type certificates struct {
	Credentials
	inFiles func() ([]record.Certificate, error)
	members *etcd.MemberCertificates
}

// Describe implements prometheus.Collector.
func (c certificates) Describe(out chan<- *prometheus.Desc) {
	out <- certExpiry
	out <- authorityExpiresSoon
}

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
	c.collectAuthorities(out)
}

func (c certificates) collectAuthorities(out chan<- prometheus.Metric) {
	all, _ := c.inFiles()    // doctor reports an authority that cannot be read
	due := map[string]bool{} // two roots in one file may have the same name
	for _, certificate := range all {
		if certificate.Authority {
			due[certificate.Name] = due[certificate.Name] || certificate.ExpiresSoon(time.Now())
		}
	}
	for name, soon := range due {
		value := 0.0
		if soon {
			value = 1
		}
		out <- prometheus.MustNewConstMetric(authorityExpiresSoon, prometheus.GaugeValue, value, name)
	}
}
