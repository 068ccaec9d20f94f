package api_test

import (
	"strings"
	"testing"
)

func TestAProgramThatIsTooOldMayOnlyKeepAndReleaseItsHold(t *testing.T) {
	_, h := leading(t)
	const node = "/api/v1/clusters/demo/nodes/node-1"
	for request, refused := range map[string]bool{
		"GET /api/v1/runs": true, "POST /api/v1/apply": true, "DELETE " + node: true, "POST " + node + "/hold": true,
		"GET " + node: false, "POST " + node + "/hold/run-1": false, "POST " + node + "/release": false,
	} {
		method, path, _ := strings.Cut(request, " ")
		for agent, old := range map[string]bool{"replictl/0.0.0+2088.g1f2129f": true, "replictl/0.0.0+2287.gdf978fb": false, "curl/8.0": false} {
			got := call(t, h, method, path, "", "User-Agent", agent)
			if strings.Contains(string(got.body), `"too_old"`) != (old && refused) {
				t.Errorf("%s by %s: want it refused as too old: %t; got %s", request, agent, old && refused, got.body)
			}
		}
	}
}
