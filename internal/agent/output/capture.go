package output

import (
	"bytes"
	"context"
	"os"
	"slices"
	"strings"
	"sync"
	"time"
	"unicode/utf8"

	"golang.org/x/sys/unix"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/agent/mask"
	"github.com/replicante-io/playbooks/internal/retry"
)

const (
	// captureInterval is how often the logs of a command are read and trimmed.
	captureInterval = 50 * time.Millisecond
	// captureChunk is how much of a log is read at a time.
	captureChunk = 256 << 10
	// logEnd is how many bytes are always kept at the end of a log. It covers the tail, plus enough earlier bytes to recognize a
	// secret that straddles the start of the tail.
	logEnd = wire.TailBytes + mask.MaxReach
	// maxUnread limits the unread bytes of a log. If a command writes faster than the agent reads, the oldest output is lost.
	maxUnread = wire.MaxOutput + logEnd
	// lastRead is the number of recently read bytes that the agent remembers. It uses them to detect that a log was truncated and
	// rewritten.
	lastRead = 256
	// maxReadings limits how many versions of a secret are masked if the secret changes while a command runs.
	maxReadings = 16
)

// Log is an in-memory file that receives a command's stdout or stderr. The part that has been read is freed.
type Log struct {
	File *os.File

	mu    sync.Mutex
	read  int64  // the offset of the next byte to read
	last  []byte // the bytes just before the read offset
	freed int64  // the number of bytes freed at the start of the file
}

func newLog(name string) (*Log, error) {
	file, err := memoryFile(name, nil)
	if err != nil {
		return nil, err
	}
	if _, err = unix.FcntlInt(file.Fd(), unix.F_SETFL, unix.O_APPEND); err != nil {
		_ = file.Close()
		return nil, err
	}
	return &Log{File: file}, nil
}

// size returns the size of the log. A command truncates the log if it opens /dev/stderr for writing. In that case, size() resets the
// read offset to 0. The caller holds mu.
func (l *Log) size() int64 {
	info, err := l.File.Stat()
	if err != nil {
		return l.read
	}
	emptied := info.Size() < max(l.read, l.freed)
	if from := l.read - int64(len(l.last)); !emptied && from >= l.freed {
		now := make([]byte, len(l.last))
		n, _ := l.File.ReadAt(now, from)
		emptied = !bytes.Equal(now[:n], l.last)
	}
	if emptied {
		l.read, l.last, l.freed = 0, nil, 0
	}
	return info.Size()
}

// Unread returns the number of bytes that have not been read yet.
func (l *Log) Unread() int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	size := l.size()
	return size - l.read
}

// next reads the next chunk, up to the given size. It also returns how many bytes were lost before that chunk.
func (l *Log) next(most int64) (chunk []byte, lost int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	size := l.size()
	if l.freed > l.read {
		lost, l.read, l.last = l.freed-l.read, l.freed, nil
	}
	chunk = make([]byte, min(size-l.read, most, captureChunk))
	n, _ := l.File.ReadAt(chunk, l.read)
	l.read += int64(n)
	l.last = append(l.last, chunk[max(0, n-lastRead):n]...)
	l.last = slices.Delete(l.last, 0, max(0, len(l.last)-lastRead))
	return chunk[:n], lost
}

// trim frees the bytes that have been read, and unread bytes in excess of maxUnread. If the log has no reader (isRead is false),
// trim keeps only the last logEnd bytes.
func (l *Log) trim(isRead bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	size := l.size()
	end := size - logEnd
	if isRead {
		end = max(min(end, l.read-lastRead), size-maxUnread)
	}
	if end > l.freed && unix.Fallocate(int(l.File.Fd()), unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, 0, end) == nil {
		l.freed = end
	}
}

// Head returns the beginning of the log with secrets masked, and reports whether the log is longer. The log must not have been trimmed.
func (l *Log) Head(hide mask.Mask) (text string, more bool) {
	first := make([]byte, wire.MaxExecOutput+hide.Reach()+1)
	n, _ := l.File.ReadAt(first, 0)
	kept, _ := splitHalfCharacter(hide.Head(first[:n], wire.MaxExecOutput))
	text = string(validText(kept))
	if len(text) > wire.MaxExecOutput { // masking and replacing invalid bytes can make the text longer
		return strings.ToValidUTF8(text[:wire.MaxExecOutput], ""), true
	}
	return text, n > wire.MaxExecOutput
}

// Tail returns the end of the log, with secrets masked.
func (l *Log) Tail(hide mask.Mask) string {
	info, err := l.File.Stat()
	if err != nil {
		return ""
	}
	last := make([]byte, min(info.Size(), int64(wire.TailBytes+hide.Reach())))
	n, _ := l.File.ReadAt(last, info.Size()-int64(len(last)))
	t := Tail{cut: info.Size() > wire.TailBytes}
	_, _ = t.Write(hide.Tail(last[:n]))
	return t.String()
}

// capture copies the logs of a command to the output store, and masks secrets on the way.
type capture struct {
	output      *Writer
	readSecrets func() mask.Mask
	readings    []mask.Mask // the secrets at the command's start, followed by their most recent versions
	hide        mask.Mask

	stdout, stderr capturedStream
}

type capturedStream struct {
	name   string
	log    *Log
	masker mask.Stream
	unsafe int    // the number of bytes to drop after a gap, because they may be the end of a secret
	half   []byte // an incomplete UTF-8 character at the end of the last chunk
}

// Capture reads and trims the logs of a command until the returned stop function is called. That function returns once the
// remaining output is stored under the action's ID. If the store is nil, the logs are only trimmed. The mask before has the secrets at the
// command's start, and readSecrets returns the current ones.
func (f *Files) Capture(store *Store, id string, before mask.Mask, readSecrets func() mask.Mask) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var work sync.WaitGroup
	// Trim in a separate goroutine, so that a hung disk cannot make the logs fill the memory.
	work.Go(func() {
		for retry.Sleep(ctx, captureInterval) {
			f.Stdout.trim(store != nil)
			f.Stderr.trim(store != nil)
		}
	})
	if store != nil {
		c := &capture{output: store.Create(id), readSecrets: readSecrets, readings: []mask.Mask{before}, hide: before,
			stdout: capturedStream{name: wire.Stdout, log: f.Stdout}, stderr: capturedStream{name: wire.Stderr, log: f.Stderr}}
		work.Go(func() { c.run(ctx) })
	}
	return func() {
		cancel()
		work.Wait()
	}
}

func (c *capture) run(ctx context.Context) {
	defer c.output.Close()
	for retry.Sleep(ctx, captureInterval) {
		c.copy()
	}
	c.copy()
	c.updateMask()
	for _, s := range []*capturedStream{&c.stdout, &c.stderr} {
		c.output.Write(s.name, validText(append(s.half, s.masker.Close(c.hide)...)))
	}
}

// copy stores the unread part of both logs. Text on stderr is never stored ahead of stdout text that was written earlier.
func (c *capture) copy() {
	stderr := c.stderr.log.Unread()
	c.copyStream(&c.stdout, c.stdout.log.Unread())
	c.copyStream(&c.stderr, stderr)
}

func (c *capture) copyStream(s *capturedStream, left int64) {
	for left > 0 {
		chunk, lost := s.log.next(left)
		if len(chunk) == 0 && lost == 0 {
			return
		}
		left -= lost + int64(len(chunk))
		c.updateMask()
		if lost > 0 {
			c.output.skip(lost + int64(s.masker.Held()+len(s.half)))
			s.masker, s.half, s.unsafe = mask.Stream{}, nil, c.hide.Reach()
		}
		if n := min(s.unsafe, len(chunk)); n > 0 {
			c.output.skip(int64(len(s.masker.Write(c.hide, chunk[:n]))))
			chunk, s.unsafe = chunk[n:], s.unsafe-n
		}
		var whole []byte
		whole, s.half = splitHalfCharacter(slices.Concat(s.half, s.masker.Write(c.hide, chunk)))
		c.output.Write(s.name, validText(whole))
	}
}

// updateMask rereads the secrets, because the command may have changed them. If the stored output already contains the new value of
// a secret, all output so far is removed.
func (c *capture) updateMask() {
	now := c.readSecrets()
	added := now.Without(c.hide)
	if len(added) == 0 {
		return
	}
	if len(c.readings) == maxReadings {
		c.readings = slices.Delete(c.readings, 1, 2)
	}
	c.readings = append(c.readings, now)
	c.hide = mask.Union(c.readings...)
	c.output.removeIf(added.Matches)
}

// splitHalfCharacter splits an incomplete UTF-8 character off the end of text.
func splitHalfCharacter(text []byte) (whole, half []byte) {
	for i := len(text) - 1; i >= max(0, len(text)-utf8.UTFMax+1); i-- {
		if utf8.RuneStart(text[i]) {
			if !utf8.FullRune(text[i:]) {
				return text[:i], bytes.Clone(text[i:])
			}
			break
		}
	}
	return text, nil
}

// validText returns text as UTF-8 without NUL.
func validText(text []byte) []byte {
	replacement := []byte("\uFFFD")
	return bytes.ReplaceAll(bytes.ToValidUTF8(text, replacement), []byte{0}, replacement)
}
