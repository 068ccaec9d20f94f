package api

import (
	"fmt"
	"net/http"
	"strings"

	"github.com/replicante-io/playbooks/internal/api/jsonbody"
	"github.com/replicante-io/playbooks/internal/api/problem"
	"github.com/replicante-io/playbooks/record"
)

// The maximum sizes in bytes of an operator's reason and of a run's params.
const (
	maxReason = 4 << 10
	maxParams = 1 << 20
)

// checkBody rejects a JSON body that cannot be stored unchanged. It skips uploads, which have their own parser.
func checkBody(r *http.Request, body []byte) *Failure {
	if isUpload(r) {
		return nil
	}
	return jsonbody.Check(body)
}

// checkReason rejects a reason that is too long.
func checkReason(reason string) error {
	if len(reason) > maxReason {
		return problem.BadRequest(fmt.Sprintf("body.reason must be at most %d bytes", maxReason))
	}
	return nil
}

// requireReason rejects a reason that is empty or blank, if the request has set a field that needs one.
func requireReason(reason, field string, isSet bool) error {
	if !isSet || strings.TrimSpace(reason) != "" {
		return nil
	}
	failure := problem.BadRequest("body.reason is required with body." + field)
	failure.Explanation = &record.Explanation{Headline: "a reason is required", Advice: "Say in a few words why you do this."}
	return failure
}
