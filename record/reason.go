package record

import (
	"regexp"
	"strings"
	"unicode"
	"unicode/utf8"
)

// MaxAdvice limits an agent's advice, in bytes. Advice within this limit is never shortened.
const MaxAdvice = maxSentences

// Reason has the parts of an agent's message. The agent sends it beside the whole message, which is Reason.String.
type Reason struct {
	// Cause is a clause, such as "there is no unit redis". The text of a user's probe or command is all cause.
	Cause string `json:"cause"`
	// Advice is a clause, such as "correct datastore.unit". It may be empty.
	Advice string `json:"advice,omitempty"`
}

// String returns the whole message.
func (r Reason) String() string {
	if r.Advice == "" {
		return r.Cause
	}
	return r.Cause + "; " + r.Advice
}

var endsInCode = regexp.MustCompile(`repli(ctl|agent|core) |[-/=:]\S*( \S+)?$`)

// EndsInCode reports whether a text ends with a command, a path or a setting. Such a text gets no full stop, because users may copy it.
func EndsInCode(text string) bool { return endsInCode.MatchString(text) }

// AdviceSentence returns the advice as a sentence, or "".
func (r Reason) AdviceSentence() string {
	if r.Advice == "" {
		return ""
	}
	sentence := r.Advice
	if first, size := utf8.DecodeRuneInString(sentence); !strings.HasPrefix(sentence, "repli") { // our programs keep their names
		sentence = string(unicode.ToUpper(first)) + sentence[size:]
	}
	if last, _ := utf8.DecodeLastRuneInString(sentence); EndsInCode(r.Advice) || strings.ContainsRune(".?!…", last) {
		return sentence
	}
	return sentence + "."
}

// Within returns a storable copy whose message has at most the given number of bytes, which must exceed MaxAdvice. It shortens the cause.
func (r Reason) Within(most int) Reason {
	r.Cause, r.Advice = CleanText(r.Cause, most), CleanText(r.Advice, MaxAdvice)
	if excess := len(r.String()) - most; excess > 0 {
		r.Cause = CleanText(r.Cause, max(0, len(r.Cause)-excess-len("…")))
	}
	return r
}

// Of returns the parts of a message that ends with this reason. It returns nil for any other message, and for a nil receiver.
func (r *Reason) Of(message string) *Reason {
	if r == nil || r.Cause == "" || !strings.HasSuffix(message, r.String()) {
		return nil
	}
	return &Reason{strings.TrimSuffix(message, r.String()) + r.Cause, r.Advice}
}

// Parts returns the parts of the node's StatusReason, UnsafeToStop or HandOverBlocked. It returns nil if the agent has sent none. The
// receiver may be nil.
func (u *Upkeep) Parts(message string) *Reason {
	for i := 0; u != nil && i < len(u.Reasons); i++ {
		if parts := u.Reasons[i].Of(message); parts != nil {
			return parts
		}
	}
	return nil
}

// AdviceSuffix turns the data key of an agent's message into the key of its advice, such as why_advice.
const AdviceSuffix = "_advice"

// WithReason stores an agent's message and its advice in place, and returns d. The parts are nil if the agent has sent none. Empty
// advice is stored only if the message could be mistaken for "cause; advice".
func (d Document) WithReason(key, message string, parts *Reason) Document {
	d[key] = message
	if parts.Of(message) != nil && strings.Contains(message, "; ") {
		d[key+AdviceSuffix] = parts.Advice
	}
	return d
}

// StatusCause returns the node's StatusReason without the advice that its agent has marked.
func (n *Node) StatusCause() string {
	if parts := n.Upkeep.Parts(n.StatusReason); parts != nil {
		return parts.Cause
	}
	return n.StatusReason
}

// ShortReason returns the node's StatusReason, with its cause cut to the given number of bytes. The parts may be nil.
func (n *Node) ShortReason(most int) (message string, parts *Reason) {
	parts = n.Upkeep.Parts(n.StatusReason)
	if parts == nil {
		return CleanText(n.StatusReason, most), nil
	}
	parts.Cause = CleanText(parts.Cause, most)
	return parts.String(), parts
}
