package api

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/replicante-io/playbooks/election"
	"github.com/replicante-io/playbooks/internal/api/auth"
	"github.com/replicante-io/playbooks/internal/api/upload"
	"github.com/replicante-io/playbooks/internal/failpoint"
	"github.com/replicante-io/playbooks/internal/transport"
	"github.com/replicante-io/playbooks/record"
)

// othersTimeout is the timeout for asking another replica to validate documents.
const othersTimeout = 3 * time.Second

// Others asks the other replicas whether they understand a document. During an upgrade, replicas run different versions, and any
// replica may become the next leader. The leader therefore accepts only documents that all replicas understand.
type Others struct {
	Replicas func() []election.Leader
	// Name and Version describe this replica.
	Name, Version string
	client        *http.Client
	log           hclog.Logger
}

// NewOthers creates an Others for this replica. The TLS credentials may be nil.
func NewOthers(replicas func() []election.Leader, name, version string, tls *transport.Credentials, log hclog.Logger) *Others {
	return &Others{Replicas: replicas, Name: name, Version: version, log: log, client: transport.NewClient(transport.ClientConfig{
		Peer: failpoint.Replica, DialTimeout: othersTimeout, Timeout: othersTimeout, NewConnections: true, TLS: tls,
	})}
}

// Know rejects documents that a replica of another version does not understand. It ignores a replica that does not respond, so that
// a hung replica cannot keep operators from starting runs. If such a replica becomes leader before its upgrade, it does not touch
// the runs that it does not understand.
//
// Asking the replicas is more reliable than giving the playbook language a version number. Somebody would forget to raise the
// number, especially as most changes add no key. An older program knows exactly what it can read.
func (o *Others) Know(ctx context.Context, documents record.Documents) error {
	others := slices.DeleteFunc(o.Replicas(), func(r election.Leader) bool { return r.Version == o.Version })
	if len(others) == 0 {
		return nil
	}
	slices.SortFunc(others, func(a, b election.Leader) int { return cmp.Compare(a.Name, b.Name) })
	var text bytes.Buffer // JSON is valid YAML
	for _, manifest := range documents.Manifests() {
		manifest.Metadata.Name = strings.TrimPrefix(manifest.Metadata.Name, record.BuiltinPrefix) // replicas reject this prefix in uploads
		text.WriteString("---\n")
		encoder := json.NewEncoder(&text)
		encoder.SetEscapeHTML(false)
		if err := encoder.Encode(manifest); err != nil {
			return fmt.Errorf("encode %s %s: %w", strings.ToLower(manifest.Kind), manifest.Metadata.Name, err)
		}
	}
	problems := make([]record.Problems, len(others))
	var asking sync.WaitGroup
	for i, other := range others {
		asking.Go(func() {
			found, err := o.ask(ctx, other, text.Bytes())
			if err != nil {
				o.log.Warn("a replicore process of another version does not say whether it knows what is accepted now; if it leads before it is upgraded, runs of it may wait",
					"replica", other.Name, "version", other.Version, "error", err)
			}
			problems[i] = found
		})
	}
	asking.Wait()
	var older []any
	var first record.Problems
	for i, other := range others {
		if len(problems[i]) > 0 {
			older = append(older, versioned(other))
			if first == nil {
				first = problems[i]
			}
		}
	}
	if len(older) == 0 {
		return nil
	}
	about := record.Document{"replicas": older}
	if applied := documents.Playbooks; len(applied) == 1 && applied[0].Revision > 0 {
		about["playbook"], about["revision"] = applied[0].Name, applied[0].Revision
	}
	return &record.RejectedError{Code: record.CodeUnknownFeature, Data: about, Problems: first}
}

// ask returns the problems that another replica finds in documents. It drops line and column numbers, because they refer to
// generated text that the user never sees.
func (o *Others) ask(ctx context.Context, other election.Leader, text []byte) (record.Problems, error) {
	request, err := http.NewRequestWithContext(transport.ExpectController(ctx), http.MethodPost,
		strings.TrimSuffix(other.Advertise, "/")+"/api/v1/validate", bytes.NewReader(text))
	if err != nil {
		return nil, err
	}
	request.Header.Set("Content-Type", "application/yaml")
	// Send the request as this replica, because a replica may read everything.
	auth.PassOn(request.Header, record.Caller{Name: o.Name, Kind: record.CallerAnonymous}, o.Name)
	answer, err := o.client.Do(request)
	if err != nil {
		return nil, err
	}
	defer func() { _ = answer.Body.Close() }()
	content, err := transport.ReadAll(answer.Body, maxAnswer)
	if err != nil || answer.StatusCode == http.StatusOK {
		return nil, err
	}
	var failure Failure
	if err := json.Unmarshal(content, &failure); err != nil || failure.Code != "invalid_playbook" || len(failure.Problems) == 0 {
		return nil, fmt.Errorf("it answers %s %s", answer.Status, record.CleanText(failure.Detail, 200))
	}
	problems := make(record.Problems, len(failure.Problems))
	for i, p := range failure.Problems {
		problems[i] = record.Problem{Path: p.Path, Code: p.Code, Message: upload.WithPath(p.Path, p.Message)}
	}
	return problems, nil
}

// versioned formats a replica as "name (version)".
func versioned(r election.Leader) string {
	return r.Name + " (" + r.Version + ")"
}
