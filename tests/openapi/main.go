// Openapi prints /openapi.json without starting a server. make web generates the page's types from it.
package main

import (
	"fmt"
	"log"
	"net/http"
	"net/http/httptest"

	"github.com/hashicorp/go-hclog"

	"github.com/replicante-io/playbooks/internal/api"
	"github.com/replicante-io/playbooks/tests/apitest"
)

func main() {
	handler := api.New(api.Config{Log: hclog.NewNullLogger()}, func() (*apitest.Plane, bool) { return nil, false })
	answer := httptest.NewRecorder()
	handler.ServeHTTP(answer, httptest.NewRequest(http.MethodGet, "/openapi.json", nil))
	if answer.Code != http.StatusOK {
		log.Fatalf("get /openapi.json: status %d: %s", answer.Code, answer.Body)
	}
	fmt.Print(answer.Body)
}
