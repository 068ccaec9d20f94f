package console

import (
	"fmt"
	"io"
	"strings"
)

// Live redraws a block of lines in place on a terminal.
type Live struct {
	Out   io.Writer
	Size  func() (columns, lines int)
	drawn int // number of lines in the previous frame
}

// Draw replaces the previous frame. It truncates a frame that is taller than the terminal.
func (l *Live) Draw(lines func(width int) []string) {
	width, height := l.Size()
	frame := lines(width)
	if room := max(height-1, 3); len(frame) > room {
		frame = append(frame[:room-1:room-1], "…")
	}
	var text strings.Builder
	if l.drawn > 0 {
		fmt.Fprintf(&text, "\x1b[%dA", l.drawn)
	}
	for _, line := range frame {
		text.WriteString("\r" + line + "\x1b[K\n")
	}
	text.WriteString("\x1b[J")
	l.drawn = len(frame)
	_, _ = io.WriteString(l.Out, text.String())
}
