package api

import (
	"slices"
	"strings"

	"github.com/danielgtaylor/huma/v2"

	"github.com/replicante-io/playbooks/api/internal/auth"
)

// bearer is the name of the description's security scheme.
const bearer = "bearer"

// complete adds to the description what client generators need. Call it after all operations are registered. huma validates requests by the
// same schemas, and by then it has chosen how to read each body.
func complete(description *huma.OpenAPI) {
	description.Servers = []*huma.Server{{URL: "/", Description: "The replica that this description is from"}}
	description.Components.SecuritySchemes = map[string]*huma.SecurityScheme{
		bearer: {Type: "http", Scheme: "bearer", Description: "A token of replictl auth token create, or of an issuer in auth.jwt."},
	}
	description.Security = []map[string][]string{{bearer: {}}}
	schemas := description.Components.Schemas.Map()
	sent := map[string]bool{}
	for path, item := range description.Paths {
		for _, op := range []*huma.Operation{item.Get, item.Post, item.Put, item.Patch, item.Delete} {
			if op == nil {
				continue
			}
			if auth.OpenPaths[path] || auth.EnrollPaths[path] {
				op.Security = []map[string][]string{}
			}
			if op.RequestBody == nil {
				continue
			}
			for kind, content := range op.RequestBody.Content {
				if content.Schema == nil && kind == "multipart/form-data" {
					content.Schema = formSchema()
				}
				collect(content.Schema, schemas, sent)
			}
		}
	}
	for _, name := range []string{"RunRequest", "LaterRun"} { // a campaign needs no cluster
		schemas[name].Required = slices.DeleteFunc(schemas[name].Required, func(key string) bool { return key == "cluster" })
		schemas[name].Properties["cluster"].Description = "Required for a playbook. For a campaign it is a pattern, by default *."
		schemas[name].PrecomputeMessages()
	}
	delete(schemas["Campaign"].Properties, "started_by") // see shownRun
	delete(schemas["Campaign"].Properties, "approvals")
	// ogen would name two things PlanParams: the field params of a plan, and the parameters of the operation plan.
	schemas["Plan"].Extensions = map[string]any{"x-ogen-name": "RunPlan"}
	for name, schema := range schemas {
		if !sent[name] && schema.AdditionalProperties == false {
			schema.AdditionalProperties = nil // answers gain fields over time; only requests must reject unknown ones
		}
	}
}

// formSchema describes documents that are sent as the files of a form. It must not gain a type, because programs compare descriptions.
func formSchema() *huma.Schema {
	file := &huma.Schema{Type: huma.TypeString, Format: "binary"}
	return &huma.Schema{Properties: map[string]*huma.Schema{
		"file": {Type: huma.TypeArray, Items: file, Description: "Files with documents, each with its name."}}}
}

// collect adds the names of all schemas that a schema refers to, directly or not.
func collect(schema *huma.Schema, all map[string]*huma.Schema, names map[string]bool) {
	if schema == nil {
		return
	}
	if name := schema.Ref[strings.LastIndexByte(schema.Ref, '/')+1:]; name != "" && !names[name] {
		names[name] = true
		collect(all[name], all, names)
	}
	collect(schema.Items, all, names)
	for _, property := range schema.Properties {
		collect(property, all, names)
	}
	if values, ok := schema.AdditionalProperties.(*huma.Schema); ok {
		collect(values, all, names)
	}
}
