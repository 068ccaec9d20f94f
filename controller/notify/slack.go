package notify

import (
	"strings"
	"unicode/utf16"

	"github.com/replicante-io/playbooks/record"
)

// slackBody is a message for an incoming webhook of Slack: https://docs.slack.dev/messaging/sending-messages-using-incoming-webhooks.
type slackBody struct {
	Text   string       `json:"text"` // shown in notifications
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
	// Verbatim stops Slack from turning text into mentions or links. Messages may quote the output of commands on nodes.
	Verbatim bool `json:"verbatim"`
}

// slackEscapes replaces the characters that Slack treats as links, mentions or formatting.
var slackEscapes = strings.NewReplacer("&", "&amp;", "<", "&lt;", ">", "&gt;", "*", "∗", "`", "ˋ")

// slackEscape escapes text and truncates it with "…" to the given length. Like Slack, it counts UTF-16 code units.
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

// slackAbout builds a message from a title, details and a footer. The footer (the argument more) is Slack markup and is not escaped.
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
