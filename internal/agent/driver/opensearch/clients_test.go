//go:build outside

package opensearch

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	official "github.com/opensearch-project/opensearch-go/v4"

	"github.com/replicante-io/playbooks/tests/drivertest"
)

func (l *lab) Clients() []drivertest.Client {
	var urls []string
	for _, address := range l.addresses {
		urls = append(urls, map[bool]string{false: "http://", true: "https://"}[l.secured]+address)
	}
	client, err := official.NewClient(official.Config{Addresses: urls, Username: "admin", Password: drivertest.Password, Transport: l.client.Transport})
	l.Must(err)
	return []drivertest.Client{{Name: "opensearch-go", Write: func(ctx context.Context, n int) error {
		time.Sleep(100 * time.Millisecond) // faster clients would leave a starting JVM no processor time
		request, err := http.NewRequestWithContext(ctx, http.MethodPut, fmt.Sprint("/numbers/_doc/", n), strings.NewReader("{}"))
		if err != nil {
			return err
		}
		request.Header.Set("Content-Type", "application/json")
		answer, err := client.Stream(request)
		if err != nil {
			return err
		}
		text, err := io.ReadAll(answer.Body)
		if answer.StatusCode >= 300 {
			err = fmt.Errorf("%s: %s", answer.Status, text)
		}
		return errors.Join(err, answer.Body.Close())
	}}}
}

func (l *lab) ByHand() drivertest.ByHand {
	return drivertest.ByHand{Name: "plain restarts", Servers: l.Servers, Restart: func(s *drivertest.Server) {
		l.Restart(s)
		l.do("GET", fmt.Sprint("/_cluster/health?wait_for_status=green&wait_for_nodes=", len(l.Servers)), "")
	}}
}
