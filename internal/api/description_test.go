package api_test

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/tests/apitest"
)

// This test checks the parts of the OpenAPI document that client generators are known to depend on. See also tests/clients.
func TestTheDescriptionSaysWhatGeneratedClientsNeed(t *testing.T) {
	type schema struct {
		AdditionalProperties any `json:"additionalProperties"`
	}
	type content map[string]struct{ Schema *struct{ Type any } }
	var description struct {
		Servers  []struct{ URL string }
		Security []map[string][]string
		Paths    map[string]map[string]struct {
			Security    *[]map[string][]string
			RequestBody struct{ Content content }
		}
		Components struct {
			SecuritySchemes map[string]struct{ Type, Scheme string }
			Schemas         map[string]schema
		}
	}
	text := ok(t, call(t, apitest.New(t).Replica("core-1"), "GET", "/openapi.json", ""), 200).body
	if err := json.Unmarshal([]byte(text), &description); err != nil {
		t.Fatal(err)
	}
	scheme := description.Components.SecuritySchemes["bearer"]
	if len(description.Servers) != 1 || description.Servers[0].URL != "/" || len(description.Security) != 1 || description.Security[0]["bearer"] == nil || scheme.Type+scheme.Scheme != "httpbearer" {
		t.Errorf("servers %v, security %v, schemes %v", description.Servers, description.Security, description.Components.SecuritySchemes)
	}
	for path, operations := range description.Paths {
		for method, operation := range operations {
			open := !strings.HasPrefix(path, "/api/v1/") || path == "/api/v1/enroll" || strings.HasPrefix(path, "/api/v1/join")
			if (operation.Security != nil) != open {
				t.Errorf("%s %s has the security %v", method, path, operation.Security)
			}
			for kind, content := range operation.RequestBody.Content {
				if content.Schema == nil && kind != "text/yaml" {
					t.Errorf("%s %s: %s has no schema", method, path, kind)
				}
			}
		}
	}
	for name, closed := range map[string]bool{"RunRequest": true, "Command": true, "BindInputBody": true, "Run": false, "Plan": false, "Failure": false, "ListRun": false} {
		if schema, known := description.Components.Schemas[name]; !known || (schema.AdditionalProperties == false) != closed {
			t.Errorf("%s is closed: %v, wanted %v", name, !closed, closed)
		}
	}
}
