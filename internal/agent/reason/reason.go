// Package reason builds the reasons of an agent and its drivers as values: a key, a cause, the members that the cause names, and advice.
//
// A Reason is an error, whose text has the form "cause; advice". Its parts survive when it is formatted into another Reason, or wrapped
// with %w. They are lost when it is turned into a string.
package reason

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/replicante-io/playbooks/record"
)

// Reason is immutable. Its methods return changed copies.
type Reason struct {
	value   record.NodeReason // without advice
	advice  []string
	wrapped error
}

// New returns a reason whose cause is formatted as by fmt.Errorf. An argument that is a Member or an error passes its members and its
// advice on.
func New(key record.ReasonKey, format string, args ...any) *Reason {
	r := Errorf(format, args...)
	r.value.Key = key
	return r
}

// Errorf is like New, but takes the key from the first argument that has one. Use it for a part of a cause, or for an action's error.
func Errorf(format string, args ...any) *Reason {
	if false {
		_ = fmt.Errorf(format, args...) // lets vet check the callers
	}
	r, causes := &Reason{}, slices.Clone(args)
	for i, arg := range args {
		switch arg := arg.(type) {
		case Member:
			r.value.Members = append(r.value.Members, record.NamedMember(arg))
		case error:
			part := Of(arg)
			r.absorb(part)
			causes[i] = causeOnly{part.value.Cause, arg}
		}
	}
	r.wrapped = fmt.Errorf(format, causes...)
	r.value.Cause = r.wrapped.Error()
	return r
}

// causeOnly is an error without its advice.
type causeOnly struct {
	cause string
	err   error
}

func (c causeOnly) Error() string { return c.cause }
func (c causeOnly) Unwrap() error { return c.err }

// absorb takes over all of a part but its cause.
func (r *Reason) absorb(part *Reason) {
	v := &r.value
	if v.Key == "" {
		v.Key = part.value.Key
	}
	v.Subject, v.Logged, v.Lacks = cmp.Or(v.Subject, part.value.Subject), cmp.Or(v.Logged, part.value.Logged), max(v.Lacks, part.value.Lacks)
	v.Members = slices.Concat(v.Members, part.value.Members)
	for _, advice := range part.advice {
		if !slices.Contains(r.advice, advice) {
			r.advice = append(slices.Clip(r.advice), advice)
		}
	}
}

// Of returns the parts of an error, which must not be nil. An error that wraps no Reason is all cause.
func Of(err error) *Reason {
	var inner []error
	switch err := err.(type) {
	case *Reason:
		return err
	case interface{ Unwrap() error }:
		inner = []error{err.Unwrap()}
	case interface{ Unwrap() []error }:
		inner = err.Unwrap()
	}
	r := &Reason{value: record.NodeReason{Cause: err.Error()}, wrapped: err}
	for _, err := range inner {
		if err != nil { // fmt.Errorf and errors.Join copy the whole text of what they wrap
			part := Of(err)
			r.absorb(part)
			r.value.Cause = strings.Replace(r.value.Cause, err.Error(), part.value.Cause, 1)
		}
	}
	return r
}

// From is like Of, but gives the key to an error that has none. Two such errors are the same cause only if their texts are equal.
func From(key record.ReasonKey, err error) *Reason {
	r := *Of(err)
	if r.value.Key == "" {
		r.value.Key, r.value.Subject = key, cmp.Or(r.value.Subject, record.SubjectOf(r.value.Cause))
	}
	return &r
}

// Wrap returns values as one Reason.
func Wrap(values ...record.NodeReason) *Reason {
	r := &Reason{value: record.JoinReasons(values...)}
	if r.value.Advice != "" {
		r.advice, r.value.Advice = []string{r.value.Advice}, ""
	}
	return r
}

// Text returns a reason that is all cause.
func Text(cause string) *Reason { return &Reason{value: record.NodeReason{Cause: cause}} }

// Join joins the causes of errors with a separator, and keeps their members and advice. It skips nil and empty errors.
func Join[E error](parts []E, separator string) *Reason {
	r := &Reason{}
	var causes []string
	for _, err := range parts {
		if error(err) == nil {
			continue
		}
		if part := Of(err); !part.Empty() {
			r.absorb(part)
			causes = append(causes, part.value.Cause)
		}
	}
	r.value.Cause = strings.Join(causes, separator)
	return r
}

// Then returns a clause that is followed by the causes of errors, which may be nil or empty.
func Then(clause string, parts ...error) *Reason {
	return Join(append([]error{Text(clause)}, parts...), "; ")
}

// Empty reports whether the reason says nothing. The receiver may be nil.
func (r *Reason) Empty() bool { return r == nil || r.value.Cause == "" && r.value.Logged == "" }

// Advise adds what the operator should do: a clause such as "correct datastore.unit". The reasons for Facts.WritesDown, AddWork and
// NeedsOperator take whole sentences instead. Advice that suggests a command says what the command can lose.
func (r Reason) Advise(format string, args ...any) *Reason {
	if advice := fmt.Sprintf(format, args...); advice != "" {
		r.absorb(&Reason{advice: []string{advice}})
	}
	return &r
}

// About adds members that the cause names in an argument that is no Member, or that it concerns without naming them.
func (r Reason) About(members ...Member) *Reason {
	for _, m := range members {
		r.value.Members = append(slices.Clip(r.value.Members), record.NamedMember(m))
	}
	return &r
}

// Lacking says how many more sound members would end the reason. See record.NodeReason.Lacks.
func (r Reason) Lacking(members int) *Reason {
	r.value.Lacks = members
	return &r
}

// On tells causes with the same key apart, by what they are about: a setting, a slot, or a server's own error.
func (r Reason) On(subject string) *Reason {
	r.value.Subject = record.SubjectOf(subject)
	return &r
}

// Consequence returns another sentence for the same cause. It keeps the key, the subject and the members, but not the advice.
func (r *Reason) Consequence(sentence string) *Reason {
	_, f := Split(r)
	f.Advice = ""
	return f.Reason(sentence)
}

// Value returns the reason without a kind. Advice that would exceed record.MaxAdvice follows the cause.
func (r *Reason) Value() record.NodeReason {
	v := r.value
	for _, advice := range r.advice {
		if joined := strings.TrimPrefix(v.Advice+"; "+advice, "; "); len(joined) <= record.MaxAdvice {
			v.Advice = joined
		} else {
			v.Cause += "; " + advice
		}
	}
	return v
}

func (r *Reason) Error() string { return r.Value().String() }

func (r *Reason) Unwrap() error { return r.wrapped }

// Fault is a reason without its cause. A driver's answers, which tests record as JSON, keep it beside that sentence.
type Fault struct {
	Key     record.ReasonKey     `json:",omitempty"`
	Subject string               `json:",omitempty"`
	Members []record.NamedMember `json:",omitempty"`
	Lacks   int                  `json:",omitempty"`
	Advice  string               `json:",omitempty"`
}

// Split returns the cause of an error, and its other parts.
func Split(err error) (cause string, f Fault) {
	v := Of(err).Value()
	return v.Cause, Fault{v.Key, v.Subject, v.Members, v.Lacks, v.Advice}
}

// Or gives the fault a key, unless it has one.
func (f Fault) Or(key record.ReasonKey) Fault {
	f.Key = cmp.Or(f.Key, key)
	return f
}

// Reason is the inverse of Split.
func (f Fault) Reason(cause string) *Reason {
	return Wrap(record.NodeReason{Key: f.Key, Subject: f.Subject, Members: f.Members, Lacks: f.Lacks, Cause: cause, Advice: f.Advice})
}

// Member is an argument of New that names another member of the datastore by its address or ID. It prints as that name. The control
// plane shows the member's node instead.
type Member record.NamedMember

func (m Member) String() string { return m.Name }

// Named returns a member that a cause merely names: the reason would remain if that member were repaired.
func Named(name string) Member { return Member{Name: name} }

// Down returns a member that does not answer, and whose return would end the reason.
func Down(name string) Member { return Member{Name: name, State: record.MemberDown} }

// Unfit returns a member that lags, is unhealthy or may be down, and whose repair would end the reason.
func Unfit(name string) Member { return Member{Name: name, State: record.MemberUnfit} }

// List returns names as an argument of New, separated by commas. The function as is Named, Down or Unfit.
func List(as func(string) Member, names []string) *Reason {
	r := Text(strings.Join(names, ", "))
	for _, name := range names {
		r.value.Members = append(r.value.Members, record.NamedMember(as(name)))
	}
	return r
}
