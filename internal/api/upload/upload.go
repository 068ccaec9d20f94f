// Package upload turns the documents in a request into records. It finds their problems and warnings, and what they would change.
package upload

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"mime"
	"mime/multipart"
	"net/http"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/internal/api/auth"
	"github.com/replicante-io/playbooks/internal/api/limit"
	"github.com/replicante-io/playbooks/internal/api/problem"
	"github.com/replicante-io/playbooks/internal/api/view"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

// maxUploads limits the number of uploads that are parsed concurrently, because a YAML tree needs many times the memory of its text.
const maxUploads = 2

// Checker reads uploads, and compares them with what is stored. It stores nothing.
type Checker struct {
	Store    store.Store
	rights   *auth.Rights
	clusters *view.Clusters
	uploads  limit.Slots
	advice   adviser
}

// NewChecker returns the checker of one replica.
func NewChecker(s store.Store, rights *auth.Rights, clusters *view.Clusters) *Checker {
	return &Checker{Store: s, rights: rights, clusters: clusters, uploads: make(limit.Slots, maxUploads)}
}

// Input is the request of an upload: one file, or a multipart form with several files.
type Input struct {
	File        string `query:"file" doc:"The file name to report problems under."`
	ContentType string `header:"Content-Type"`
	RawBody     []byte `contentType:"application/yaml"`
}

type file struct {
	name string
	data []byte
}

// Upload holds the documents of a request, file by file. Within a file, playbooks and campaigns come first, then schedules, freezes
// and clusters.
type Upload struct {
	record.Documents
	Order           []playbook.DocumentName // campaigns have the kind Playbook here, because the two kinds share a namespace
	files           playbook.Names
	Parsed          map[string]*playbook.Playbook // playbooks and campaigns, by name
	ParsedSchedules []*playbook.Schedule
	freezes         []*playbook.Freeze
	clusters        []*playbook.Cluster
	Warnings        map[playbook.DocumentName]record.Problems
	latest          map[string]record.Playbook // the latest stored revision of each uploaded playbook, by name
	started         map[string]*playbook.Spec  // the playbook that each uploaded schedule starts, by the schedule's name
}

// The kinds of documents.
const (
	KindPlaybook = "Playbook"
	KindSchedule = "Schedule"
	KindFreeze   = "Freeze"
	KindCluster  = "Cluster"
)

// Kind returns the kind that a document declares. Unlike name.Kind, it distinguishes campaigns from playbooks.
func (up *Upload) Kind(name playbook.DocumentName) string {
	if name.Kind == KindPlaybook {
		return KindOf(up.Parsed[name.Name].Document)
	}
	return name.Kind
}

// Read parses and validates an upload. If the upload is invalid, the error lists all its problems.
func (c *Checker) Read(ctx context.Context, in *Input) (*Upload, error) {
	if !c.uploads.Take(ctx) {
		return nil, problem.ErrBusy
	}
	defer c.uploads.Leave()
	files, failure := filesOf(in)
	if failure != nil {
		return nil, failure
	}
	up := &Upload{Parsed: map[string]*playbook.Playbook{}, files: playbook.Names{}, latest: map[string]record.Playbook{},
		started: map[string]*playbook.Spec{}}
	var problems record.Problems
	now := record.Now()
	for _, f := range files {
		parsed, err := playbook.ParseDocuments(f.name, f.data)
		var found record.Problems
		if err != nil && !errors.As(err, &found) {
			return nil, fmt.Errorf("read %s: %w", f.name, err)
		}
		problems = append(problems, found...)
		if err == nil {
			problems = append(problems, up.add(f.name, parsed, now, auth.CallerOf(ctx).Actor())...)
		}
	}
	if err := c.readLatest(ctx, up); err != nil {
		return nil, err
	}
	for _, check := range []func(context.Context, *Upload) (record.Problems, error){c.checkCampaigns, c.checkSchedules} {
		wrong, err := check(ctx, up)
		if err != nil {
			return nil, err
		}
		problems = append(problems, wrong...)
	}
	if len(problems) > 0 {
		failure := problem.New(http.StatusUnprocessableEntity, problem.CodeInvalidPlaybook, problemCount(len(problems)))
		failure.Problems = problems
		return nil, failure
	}
	if len(up.Order) == 0 {
		return nil, problem.New(http.StatusUnprocessableEntity, problem.CodeNoPlaybook, "the request contains no playbook or other document")
	}
	var err error
	up.Warnings, err = c.warningsOfUpload(ctx, up)
	return up, err
}

// readLatest reads the latest stored revision of each uploaded playbook.
func (c *Checker) readLatest(ctx context.Context, up *Upload) error {
	for _, p := range up.Playbooks {
		latest, err := c.Store.Playbook(ctx, p.Name, 0)
		if errors.Is(err, store.ErrNotFound) {
			continue
		} else if err != nil {
			return fmt.Errorf("read playbook %s: %w", p.Name, err)
		}
		up.latest[p.Name] = latest
	}
	return nil
}

// add converts the documents of one file to records.
func (up *Upload) add(file string, parsed playbook.Documents, now time.Time, by string) (problems record.Problems) {
	first := func(kind, name string) bool {
		key := playbook.DocumentName{Kind: kind, Name: name}
		if problem := up.files.Add(file, key); problem != nil {
			problems = append(problems, *problem)
			return false
		}
		up.Order = append(up.Order, key)
		return true
	}
	for _, p := range parsed.Playbooks {
		if first(KindPlaybook, p.Name) {
			r := RevisionOf(p)
			r.CreatedTS, r.AppliedBy = now, by
			up.Parsed[p.Name] = p
			up.Playbooks = append(up.Playbooks, r)
		}
	}
	for _, p := range parsed.Schedules {
		if first(KindSchedule, p.Name) {
			up.ParsedSchedules = append(up.ParsedSchedules, p)
			up.Schedules = append(up.Schedules, record.Schedule{Name: p.Name, Labels: p.Labels, Spec: p.Spec, KeepSuspended: p.KeepSuspended, CreatedTS: now, AppliedBy: by})
		}
	}
	for _, p := range parsed.Freezes {
		if first(KindFreeze, p.Name) {
			up.freezes = append(up.freezes, p)
			up.Freezes = append(up.Freezes, record.Freeze{Name: p.Name, Labels: p.Labels, Spec: p.Spec, CreatedTS: now})
		}
	}
	for _, p := range parsed.Clusters {
		if first(KindCluster, p.Name) {
			up.clusters = append(up.clusters, p)
			up.Clusters = append(up.Clusters, record.Cluster{Name: p.Name, Labels: p.Labels, Spec: p.Document, CreatedTS: now})
		}
	}
	return problems
}

func problemCount(problems int) string {
	if problems == 1 {
		return "one problem was found; nothing was stored"
	}
	return fmt.Sprintf("%d problems were found; nothing was stored", problems)
}

func filesOf(in *Input) ([]file, *problem.Failure) {
	media, params, _ := mime.ParseMediaType(in.ContentType)
	if media != "multipart/form-data" {
		name := in.File
		if !PrintableName(name) {
			return nil, problem.BadRequest("query.file: a file name must be at most 255 printable characters")
		}
		return []file{{name: name, data: in.RawBody}}, nil
	}
	var files []file
	parts := multipart.NewReader(bytes.NewReader(in.RawBody), params["boundary"])
	for {
		part, err := parts.NextPart()
		if errors.Is(err, io.EOF) {
			return files, nil
		}
		var data []byte
		if err == nil {
			data, err = io.ReadAll(part)
		}
		if err != nil {
			return nil, problem.BadRequest("the form cannot be read: " + err.Error())
		}
		_, header, _ := mime.ParseMediaType(part.Header.Get("Content-Disposition"))
		name := header["filename"] // keeps the directories, which part.FileName would drop
		if !PrintableName(name) {
			return nil, problem.BadRequest("a file name must be at most 255 printable characters")
		}
		files = append(files, file{name: name, data: data})
	}
}

// PrintableName reports whether a file name is safe to include in a message.
func PrintableName(name string) bool {
	return len(name) <= 255 && !strings.ContainsFunc(name, func(r rune) bool { return r < ' ' || r == 0x7f || r == 0xfffd })
}

// RevisionOf converts p to a stored revision, without a revision number or creation time.
func RevisionOf(p *playbook.Playbook) record.Playbook {
	r := record.Playbook{Name: p.Name, Version: p.Version, Labels: p.Labels, Spec: p.Document, Text: p.Text}
	if p.Source != nil {
		r.Source = &record.Source{Repository: p.Source.Repository, Commit: p.Source.Commit, Path: p.Source.Path}
	}
	r.SetDigest()
	return r
}
