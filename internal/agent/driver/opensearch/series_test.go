package opensearch

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/driver/recorded"
	"github.com/replicante-io/playbooks/internal/release"
)

func TestAnIndexOfTwoSeriesAgoKeepsTheNextSeriesFromStarting(t *testing.T) {
	const elasticsearch7, opensearch1, opensearch2 = "7100299", "135248027", "136407927"
	for _, c := range []struct {
		runs, next, created string
		status              int
		want                string
	}{
		{"2.19.1", "3.5.0", opensearch2, http.StatusOK, ""},
		{"2.19.1", "3.5.0", opensearch1, http.StatusOK, "created before OpenSearch 2: logs"},
		{"2.19.1", "3.5.0", elasticsearch7, http.StatusOK, "created before OpenSearch 2: logs"},
		{"2.19.1", "3.5.0", opensearch2, http.StatusForbidden, "_cluster/state/metadata"},
		{"2.18.0", "2.19.1", opensearch1, http.StatusOK, ""},
		{"2.19.1", "2.18.0", opensearch2, http.StatusOK, "does not open the data of a later version"},
		{"7.17.29", "8", elasticsearch7, http.StatusOK, ""},
		{"7.17.29", "8", "6082399", http.StatusOK, "created before Elasticsearch 7: logs"},
		{"7.17.29", "9.1.3", elasticsearch7, http.StatusOK, "follows only on 8.19"},
		{"8.18.1", "9", "8525000", http.StatusOK, "follows only on 8.19"},
		{"8.18.1", "9.0.1", "8525000", http.StatusOK, ""},
		{"8.19.2", "9", elasticsearch7, http.StatusOK, "created before Elasticsearch 8: logs"},
	} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(c.status)
			fmt.Fprintf(w, `{"metadata": {"indices": {"logs": {"settings": {"index": {"version": {"created": %q}}}}}}}`, c.created)
		}))
		o, f := &opensearch{config: driver.Config{Login: driver.Login{Address: server.Listener.Addr().String()}}}, driver.Facts{}
		f.StoreVersion = c.runs
		recorded.Error(t, o.StartsAs(t.Context(), f, release.Reported(Kind.Name, nil, c.next)), c.want)
		server.Close()
	}
}
