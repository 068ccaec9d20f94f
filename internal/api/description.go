package api

import (
	"slices"
	"strings"

	"github.com/danielgtaylor/huma/v2"

	"github.com/replicante-io/playbooks/internal/api/auth"
)

// bearer is the name of the security scheme in the OpenAPI document.
const bearer = "bearer"

// complete adds the details that client generators need to the OpenAPI document. Call it only after all operations are registered:
// huma uses the same schemas to validate requests, and decides at registration how to parse each body.
func complete(description *huma.OpenAPI) {
	description.Servers = []*huma.Server{{URL: "/", Description: "The replicore process that served this document"}}
	description.Components.SecuritySchemes = map[string]*huma.SecurityScheme{
		bearer: {Type: "http", Scheme: "bearer", Description: "A token created by replictl auth token create, or signed by an issuer listed in auth.jwt."},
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
	// Avoid a name clash in the client generator ogen. It would name two types PlanParams: the type of Plan.params, and the
	// parameters of the operation "plan".
	schemas["Plan"].Extensions = map[string]any{"x-ogen-name": "RunPlan"}
	for name, schema := range schemas {
		if !sent[name] && schema.AdditionalProperties == false {
			schema.AdditionalProperties = nil // responses gain fields over time, so only requests reject unknown fields
		}
	}
}

// formSchema describes documents that are uploaded as the files of a multipart form. Do not give the schema a type: tools that
// compare OpenAPI documents would report a change.
func formSchema() *huma.Schema {
	file := &huma.Schema{Type: huma.TypeString, Format: "binary"}
	return &huma.Schema{Properties: map[string]*huma.Schema{
		"file": {Type: huma.TypeArray, Items: file, Description: "The files that contain the documents, each with its file name."}}}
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
