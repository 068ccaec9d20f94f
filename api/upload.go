package api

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

	"github.com/danielgtaylor/huma/v2"

	"github.com/replicante-io/playbooks/access"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

// uploadInput is a file, or a form with several.
type uploadInput struct {
	File        string `query:"file" doc:"The name of the file, for the problems that are found in it."`
	ContentType string `header:"Content-Type"`
	RawBody     []byte `contentType:"application/yaml"`
}

// upload describes the ways to send documents. Several files are the parts of a form, each with its file name.
func upload(op huma.Operation) huma.Operation {
	// Without schemas: huma would parse a body that has one.
	op.RequestBody = &huma.RequestBody{Description: "Playbooks, campaigns, schedules, freezes and clusters: one or several documents.", Content: map[string]*huma.MediaType{
		"text/yaml": {}, "multipart/form-data": {},
	}}
	return op
}

type file struct {
	name string
	data []byte
}

// uploaded is what an upload contains: of each file in its order, playbooks and campaigns first, then schedules, freezes and clusters.
type uploaded struct {
	record.Documents
	order     []playbook.DocumentName // a campaign has the kind Playbook here, because they share their names
	files     playbook.Names
	playbooks map[string]*playbook.Playbook // by name
	schedules []*playbook.Schedule
	freezes   []*playbook.Freeze
	clusters  []*playbook.Cluster
	warnings  map[playbook.DocumentName]record.Problems
	latest    map[string]record.Playbook // the stored revisions that its playbooks replace, by name
}

// The kinds of documents.
const (
	kindPlaybook = "Playbook"
	kindSchedule = "Schedule"
	kindFreeze   = "Freeze"
	kindCluster  = "Cluster"
)

// kind returns the kind that a document was written with.
func (up *uploaded) kind(name playbook.DocumentName) string {
	if name.Kind == kindPlaybook {
		return kindOf(up.playbooks[name.Name].Document)
	}
	return name.Kind
}

// readDocuments makes records of an upload, or finds all its problems.
func (s *server) readDocuments(ctx context.Context, in *uploadInput) (*uploaded, error) {
	if !s.uploads.take(ctx) {
		return nil, errBusy
	}
	defer s.uploads.leave()
	files, failure := filesOf(in)
	if failure != nil {
		return nil, failure
	}
	up := &uploaded{playbooks: map[string]*playbook.Playbook{}, files: playbook.Names{}, latest: map[string]record.Playbook{}}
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
			problems = append(problems, up.add(f.name, parsed, now, callerOf(ctx).Actor())...)
		}
	}
	if err := s.keepDefaults(ctx, up); err != nil {
		return nil, err
	}
	for _, check := range []func(context.Context, *uploaded) (record.Problems, error){s.checkCampaigns, s.checkSchedules} {
		wrong, err := check(ctx, up)
		if err != nil {
			return nil, err
		}
		problems = append(problems, wrong...)
	}
	if len(problems) > 0 {
		failure := fail(http.StatusUnprocessableEntity, codeInvalidPlaybook, problemCount(len(problems)))
		failure.Problems = problems
		return nil, failure
	}
	if len(up.order) == 0 {
		return nil, fail(http.StatusUnprocessableEntity, codeNoPlaybook, "the request contains no playbook or other document")
	}
	var err error
	up.warnings, err = s.warningsOfUpload(ctx, up)
	return up, err
}

// keepDefaults reads the latest revisions of the playbooks, and passes their defaults on. A caller who may not see a playbook learns nothing of it.
func (s *server) keepDefaults(ctx context.Context, up *uploaded) error {
	for i := range up.Playbooks {
		p := up.playbooks[up.Playbooks[i].Name]
		latest, err := s.Store.Playbook(ctx, p.Name, 0)
		if errors.Is(err, store.ErrNotFound) {
			continue
		} else if err != nil {
			return fmt.Errorf("read playbook %s: %w", p.Name, err)
		}
		up.latest[p.Name] = latest
		if s.allow(ctx, access.Read, access.Target{Playbook: p.Name}) != nil {
			continue
		}
		if err := p.KeepDefaults(latest.Spec); err != nil {
			return fmt.Errorf("keep the defaults of playbook %s: %w", p.Name, err)
		}
		up.Playbooks[i].Spec = p.Document
		up.Playbooks[i].SetDigest()
	}
	return nil
}

// add makes records of the documents of a file.
func (up *uploaded) add(file string, parsed playbook.Documents, now time.Time, by string) (problems record.Problems) {
	first := func(kind, name string) bool {
		key := playbook.DocumentName{Kind: kind, Name: name}
		if problem := up.files.Add(file, key); problem != nil {
			problems = append(problems, *problem)
			return false
		}
		up.order = append(up.order, key)
		return true
	}
	for _, p := range parsed.Playbooks {
		if first(kindPlaybook, p.Name) {
			r := revision(p)
			r.CreatedTS = now
			up.playbooks[p.Name] = p
			up.Playbooks = append(up.Playbooks, r)
		}
	}
	for _, p := range parsed.Schedules {
		if first(kindSchedule, p.Name) {
			up.schedules = append(up.schedules, p)
			up.Schedules = append(up.Schedules, record.Schedule{Name: p.Name, Labels: p.Labels, Spec: p.Spec, KeepSuspended: p.KeepSuspended, CreatedTS: now, AppliedBy: by})
		}
	}
	for _, p := range parsed.Freezes {
		if first(kindFreeze, p.Name) {
			up.freezes = append(up.freezes, p)
			up.Freezes = append(up.Freezes, record.Freeze{Name: p.Name, Labels: p.Labels, Spec: p.Spec, CreatedTS: now})
		}
	}
	for _, p := range parsed.Clusters {
		if first(kindCluster, p.Name) {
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

func filesOf(in *uploadInput) ([]file, *Failure) {
	media, params, _ := mime.ParseMediaType(in.ContentType)
	if media != "multipart/form-data" {
		name := in.File
		if !printableName(name) {
			return nil, fail(http.StatusBadRequest, codeBadRequest, "query.file: a file name must be at most 255 printable characters")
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
		if err != nil {
			return nil, fail(http.StatusBadRequest, codeBadRequest, "the form cannot be read: "+err.Error())
		}
		data, err := io.ReadAll(part)
		if err != nil {
			return nil, fail(http.StatusBadRequest, codeBadRequest, "the form cannot be read: "+err.Error())
		}
		_, header, _ := mime.ParseMediaType(part.Header.Get("Content-Disposition"))
		name := header["filename"] // with its folders, which part.FileName drops
		if !printableName(name) {
			return nil, fail(http.StatusBadRequest, codeBadRequest, "a file name must be at most 255 printable characters")
		}
		files = append(files, file{name: name, data: data})
	}
}

// printableName reports whether a file name can be part of a message.
func printableName(name string) bool {
	return len(name) <= 255 && !strings.ContainsFunc(name, func(r rune) bool { return r < ' ' || r == 0x7f || r == 0xfffd })
}

// revision is p as it is stored, without number and time.
func revision(p *playbook.Playbook) record.Playbook {
	r := record.Playbook{Name: p.Name, Version: p.Version, Labels: p.Labels, Spec: p.Document, Text: p.Text}
	if p.Source != nil {
		r.Source = &record.Source{Repository: p.Source.Repository, Commit: p.Source.Commit, Path: p.Source.Path}
	}
	r.SetDigest()
	return r
}
