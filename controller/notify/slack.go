package notify

import (
	"strings"
	"unicode/utf16"

	"github.com/replicante-io/playbooks/record"
)

// slackBody is a message for an incoming webhook of Slack: https://docs.slack.dev/messaging/sending-messages-using-incoming-webhooks.
type slackBody struct {
	Text   string       `json:"text"` // of the notification
	Blocks []slackBlock `json:"blocks"`
}

type slackBlock struct {
	Type     string      `json:"type"`
	Text     *slackText  `json:"text,omitempty"`
	Elements []slackText `json:"elements,omitempty"`
}

type slackText struct {
	Type string `json:"type"`
	Text string `json:"text"`
	// Verbatim keeps what looks like a mention or an address from being one: texts quote what commands on nodes print.
	Verbatim bool `json:"verbatim"`
}

// slackEscapes keep texts from being links, mentions or marks.
var slackEscapes = strings.NewReplacer("&", "&amp;", "<", "&lt;", ">", "&gt;", "*", "∗", "`", "ˋ")

// slackEscape escapes a text, and cuts it so that the result has at most so many characters, as Slack counts them, and a mark of the cut.
func slackEscape(text string, most int) string {
	var escaped strings.Builder
	length := 0
	for _, r := range text {
		one := slackEscapes.Replace(string(r))
		length += len(utf16.Encode([]rune(one)))
		if length > most {
			return escaped.String() + "…"
		}
		escaped.WriteString(one)
	}
	return escaped.String()
}

func slackMessage(run *record.Run, e *record.Event, page string) slackBody {
	return slackAbout(titleOf(run, e), detailsOf(run, e), "<"+page+"|Show the run> or `"+command(run)+"`")
}

// slackAbout is a message with a title, details and what shows more, which is marked already.
func slackAbout(title, details, more string) slackBody {
	marked := func(text string) slackText { return slackText{Type: "mrkdwn", Text: text, Verbatim: true} }
	title = slackEscape(title, maxTitle)
	text := "*" + title + "*"
	if details != "" {
		text += "\n" + slackEscape(details, maxDetails)
	}
	section := marked(text)
	return slackBody{Text: title, Blocks: []slackBlock{
		{Type: "section", Text: &section},
		{Type: "context", Elements: []slackText{marked(more)}},
	}}
}
