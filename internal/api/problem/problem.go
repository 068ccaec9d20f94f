// Package problem builds the error responses of the API.
package problem

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"os"
	"regexp"
	"strconv"
	"strings"

	"github.com/danielgtaylor/huma/v2"
	"github.com/hashicorp/go-hclog"

	"github.com/replicante-io/playbooks/internal/text"
	"github.com/replicante-io/playbooks/internal/transport"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

// Failure is the body of every error response: an RFC 9457 problem with a stable code.
type Failure struct {
	Type        string              `json:"type,omitempty"`
	Title       string              `json:"title"`
	Status      int                 `json:"status"`
	Detail      string              `json:"detail"`
	Code        string              `json:"code" doc:"A stable, machine-readable error code."`
	Also        []string            `json:"also,omitempty" doc:"The codes of the further reasons that refuse a start or a hold."`
	Problems    []record.Problem    `json:"problems,omitempty" doc:"The individual problems, each with its position in the request."`
	Explanation *record.Explanation `json:"explanation,omitempty" doc:"The detail in three parts: headline, cause and advice."`

	retryAfter int // seconds
}

// New returns a failure. For status 503, it sets Retry-After to one second.
func New(status int, code, detail string) *Failure {
	f := &Failure{Title: http.StatusText(status), Status: status, Code: code, Detail: detail}
	if status == http.StatusServiceUnavailable {
		f.retryAfter = 1
	}
	return f
}

// Advise adds what the caller should do, as a sentence. It changes and returns f.
func (f *Failure) Advise(advice string) *Failure {
	f.Explanation = &record.Explanation{Headline: f.Detail, Advice: advice}
	f.Detail = f.Explanation.Line()
	f.Explanation.Headline = plainWords(f.Explanation.Headline)
	return f
}

// BadRequest returns a 400 for an invalid request.
func BadRequest(detail string) *Failure {
	return New(http.StatusBadRequest, CodeBadRequest, detail).inPlainWords()
}

// BadValue returns a 422 for a value that is well formed but not allowed.
func BadValue(detail string) *Failure {
	return New(http.StatusUnprocessableEntity, "bad_value", detail).inPlainWords()
}

// location matches the place of a value in a request, such as body.reason.
var location = regexp.MustCompile(`(^|\s)(?:body|query|path)\.(\w+(?:\.\w+|\[\d+\])*)`)

// inPlainWords adds an explanation for people, who know a value by its name, and not by its place in the request. It changes and returns f.
func (f *Failure) inPlainWords() *Failure {
	if plain := plainWords(f.Detail); plain != f.Detail {
		f.Explanation = &record.Explanation{Headline: plain}
	}
	return f
}

func plainWords(detail string) string { return location.ReplaceAllString(detail, `$1"$2"`) }

// Forbidden returns a 403 for a caller who lacks a permission.
func Forbidden(detail string) *Failure { return New(http.StatusForbidden, CodeForbidden, detail) }

// Busy returns a 503 for a replica that has reached a limit.
func Busy(detail string) *Failure { return New(http.StatusServiceUnavailable, CodeBusy, detail) }

// NotFound returns a 404.
func NotFound(detail string) *Failure { return New(http.StatusNotFound, "not_found", detail) }

// Missing turns store.ErrNotFound into a 404 that names the missing object. Otherwise it returns err, which may be nil.
func Missing(kind, name string, err error) error {
	if errors.Is(err, store.ErrNotFound) {
		return NotFound(fmt.Sprintf("there is no %s %q", kind, name))
	}
	return err
}

// NoRun turns store.ErrNotFound into a 404 that names the run.
func NoRun(id string, err error) error { return Missing("run", id, err) }

// NoRunNode turns store.ErrNotFound into a 404 that names the run and the node.
func NoRunNode(id, node string, err error) error {
	return Missing(fmt.Sprintf("run %q with a node", id), node, err)
}

func (f *Failure) Error() string { return f.Detail }

// GetStatus returns the HTTP status.
func (f *Failure) GetStatus() int { return f.Status }

// GetHeaders returns the additional response headers.
func (f *Failure) GetHeaders() http.Header {
	if f.retryAfter == 0 {
		return nil
	}
	return http.Header{"Retry-After": {strconv.Itoa(f.retryAfter)}}
}

// ContentType returns the content type of the response.
func (f *Failure) ContentType(string) string { return "application/problem+json" }

// Write sends the failure, for handlers outside huma.
func (f *Failure) Write(w http.ResponseWriter) {
	maps.Copy(w.Header(), f.GetHeaders())
	w.Header().Set("Content-Type", f.ContentType(""))
	w.Header().Set("Cache-Control", "no-store")
	w.WriteHeader(f.Status)
	_ = json.NewEncoder(w).Encode(f) // fails only if the client has disconnected
}

// Failures that several packages return.
var (
	ErrBusy    = Busy("this replicore process is busy with other requests: try again in a moment")
	ErrInDoubt = New(http.StatusServiceUnavailable, CodeInDoubt,
		"it is not known whether the request was carried out: repeat it with the same Idempotency-Key; it is carried out only once")
)

// OfBody returns the failure for a body that has hit a limit of the server. It returns nil for any other err.
func OfBody(err error) *Failure {
	switch {
	case errors.As(err, new(*http.MaxBytesError)):
		return New(http.StatusRequestEntityTooLarge, CodeBodyTooLarge, "the request's body is too large: the limit is 4 MiB, or 12 KiB from a node or without a login")
	case errors.Is(err, transport.ErrBusy):
		return ErrBusy
	case errors.Is(err, os.ErrDeadlineExceeded):
		return New(http.StatusRequestTimeout, CodeRequestTimeout, "the request's body did not arrive in time")
	}
	return nil
}

// huma calls NewError when it rejects a body or a parameter.
func init() {
	huma.NewError = func(status int, message string, errs ...error) huma.StatusError {
		details := []string{}
		for _, err := range errs {
			var detail *huma.ErrorDetail
			switch {
			case OfBody(err) != nil:
				return OfBody(err)
			case errors.As(err, &detail) && detail.Location != "":
				details = append(details, detail.Location+": "+detail.Message)
			case err != nil:
				details = append(details, err.Error())
			}
		}
		if len(details) > 0 {
			message = strings.Join(details, "; ")
		}
		switch status {
		case http.StatusUnprocessableEntity:
			status = http.StatusBadRequest
		case http.StatusUnsupportedMediaType:
			message += ": send Content-Type: application/json"
		}
		return New(status, codesByStatus[status], message).inPlainWords()
	}
}

// codesByStatus maps an HTTP status to an error code, for requests that are rejected before they reach a handler.
var codesByStatus = map[int]string{
	http.StatusBadRequest:            CodeBadRequest,
	http.StatusRequestTimeout:        CodeRequestTimeout,
	http.StatusRequestEntityTooLarge: CodeBodyTooLarge,
	http.StatusUnsupportedMediaType:  CodeUnsupportedMediaType,
	http.StatusInternalServerError:   CodeInternal,
}

// Rejection returns the response for a request that the controller has rejected.
func Rejection(e *record.RejectedError) *Failure {
	f := New(rejectionStatus(e.Code), e.Code, text.Rejection(e))
	f.Problems, f.Also = e.Problems, e.Codes()[1:]
	f.Explanation = text.ExplainRejection(e)
	return f
}

func rejectionStatus(code string) int {
	switch code {
	case record.CodeNotSupported, record.CodeBadValue:
		return http.StatusBadRequest
	case record.CodeOwnRequest, record.CodeHoldNotAllowed, record.CodeNoRight:
		return http.StatusForbidden
	case record.CodeNoSuchNode, record.CodePlaybookNotFound:
		return http.StatusNotFound
	case record.CodeBadParams, record.CodeNoNodes, record.CodeBadWhere, record.CodeUnknownNodes, record.CodeNodesDisabled, record.CodeAgentTooOld,
		record.CodeBadStart, record.CodeDataLoss, record.CodeSharedMachine, record.CodeLostSlot, record.CodeUnsupported, record.CodeArgumentRefused, record.CodeSecretNotGiven, record.CodeNoHandOver, record.CodeKeepsRole, record.CodeNoHolder,
		record.CodeNoSwitchover, record.CodeNoUpgrade, record.CodeWouldFail, record.CodeNoneSelected, record.CodeNodesUndecided, record.CodeUnknownAction, record.CodeNoClusters, record.CodeNotForCampaign, record.CodeExpression:
		return http.StatusUnprocessableEntity
	case record.CodeNotLeading:
		return http.StatusServiceUnavailable
	}
	return http.StatusConflict
}

// Of converts err to an error response. It logs unexpected errors.
func Of(ctx context.Context, err error, log hclog.Logger) *Failure {
	var failure *Failure
	var rejected *record.RejectedError
	switch {
	case errors.As(err, &failure):
		return failure
	case errors.As(err, &rejected):
		return Rejection(rejected)
	case errors.Is(err, store.ErrNotFound):
		return NotFound(err.Error())
	case errors.Is(err, store.ErrNotStorable):
		return New(http.StatusUnprocessableEntity, CodeNotStorable, err.Error()+": nothing was written; send less data, or change it")
	case errors.Is(err, store.ErrKeyReused):
		return New(http.StatusConflict, CodeIdempotencyKeyReused,
			"this Idempotency-Key was used for another request: use a new key")
	case errors.Is(err, store.ErrUnavailable):
		return New(http.StatusServiceUnavailable, CodeStoreUnavailable, err.Error()+": try again in a moment")
	case errors.Is(err, store.ErrUnusable):
		return New(http.StatusServiceUnavailable, CodeStoreUnusable, err.Error())
	case errors.Is(err, store.ErrStaleTerm), errors.Is(err, store.ErrConflict):
		return ErrInDoubt
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, context.Canceled), ctx.Err() != nil:
		return New(http.StatusServiceUnavailable, CodeTimeout, "no answer in time: try again in a moment")
	}
	log.Error("request failed", "error", err)
	return New(http.StatusInternalServerError, CodeInternal, "internal error: "+err.Error())
}

// Recorder captures a handler's response, so that the caller can turn it into a Failure.
type Recorder struct {
	Headers http.Header
	Status  int
	Body    bytes.Buffer
}

func (r *Recorder) Header() http.Header            { return r.Headers }
func (r *Recorder) WriteHeader(status int)         { r.Status = status }
func (r *Recorder) Write(body []byte) (int, error) { return r.Body.Write(body) }
