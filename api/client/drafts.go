package client

import (
	"context"
	"fmt"
	"net/http"
	"unicode/utf8"

	"github.com/replicante-io/playbooks/record"
)

// PlanDraft is Plan for a playbook or campaign in a file that has not been applied. It uses only Playbook, Cluster, Params, Where and Nodes of start.
// The plan has revision 0.
func (c *Client) PlanDraft(ctx context.Context, file File, start record.RunRequest) (record.Plan, error) {
	var plan record.Plan
	if !utf8.Valid(file.Data) { // JSON would replace the bytes
		return plan, fmt.Errorf("%s is not valid UTF-8; save the text as UTF-8", file.Name)
	}
	r, err := newWrite(http.MethodPost, "/drafts/plan", struct {
		Text     string          `json:"text"`
		File     string          `json:"file,omitempty"`
		Playbook string          `json:"playbook"`
		Cluster  string          `json:"cluster,omitempty"`
		Params   record.Document `json:"params,omitempty"`
		Where    string          `json:"where,omitempty"`
		Nodes    []string        `json:"nodes,omitempty"`
	}{string(file.Data), file.Name, start.Playbook, start.Cluster, start.Params, start.Where, start.Nodes})
	if err == nil {
		r.key, r.want, r.timeout = "", []string{"cluster", "playbook", "stages"}, planPatience
		err = c.call(ctx, r, &plan)
	}
	return plan, err
}
