package console

import (
	"fmt"
	"io"
	"strings"
)

// Live draws a picture over the one that it drew before.
type Live struct {
	Out   io.Writer
	Size  func() (columns, lines int)
	drawn int // lines of the last picture
}

// Draw replaces the last picture. It cuts a picture that is higher than the terminal.
func (l *Live) Draw(lines func(width int) []string) {
	width, height := l.Size()
	picture := lines(width)
	if room := max(height-1, 3); len(picture) > room {
		picture = append(picture[:room-1:room-1], "…")
	}
	var text strings.Builder
	if l.drawn > 0 {
		fmt.Fprintf(&text, "\x1b[%dA", l.drawn)
	}
	for _, line := range picture {
		text.WriteString("\r" + line + "\x1b[K\n")
	}
	text.WriteString("\x1b[J")
	l.drawn = len(picture)
	_, _ = io.WriteString(l.Out, text.String())
}
