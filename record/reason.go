package record

import (
	"regexp"
	"strings"
	"unicode"
	"unicode/utf8"
)

// MaxAdvice limits an agent's advice, in bytes. Advice within this limit is never shortened.
const MaxAdvice = maxSentences

// Reason has the parts of an agent's message. The agent sends it beside the whole message, which is Reason.String. See also NodeReason.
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
	r.Cause, r.Advice = CleanCause(r.Cause, most), CleanText(r.Advice, MaxAdvice)
	if excess := len(r.String()) - most; excess > 0 {
		r.Cause = CleanText(r.Cause, max(0, len(r.Cause)-excess-len("…")))
	}
	return r
}

// WithReason stores an agent's message and its advice in place, and returns d. The parts are nil if the agent has sent none. Empty
// advice is stored only if the message could be mistaken for "cause; advice".
func (d Document) WithReason(key, message string, parts *Reason) Document {
	d[key] = message
	if parts.Of(message) != nil && strings.Contains(message, "; ") {
		d[key+AdviceSuffix] = parts.Advice
	}
	return d
}
