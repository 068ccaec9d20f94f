package agent

import (
	"bytes"
	"context"
	"os"
	"slices"
	"sync"
	"time"
	"unicode/utf8"

	"golang.org/x/sys/unix"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/retry"
)

const (
	// captureInterval is how often the logs of a command are read and trimmed.
	captureInterval = 50 * time.Millisecond
	// captureChunk is how much of a log is read at a time.
	captureChunk = 256 << 10
	// logEnd is how many bytes are always kept at the end of a log. It covers the tail, plus enough earlier bytes to recognize a
	// secret that straddles the start of the tail.
	logEnd = wire.TailBytes + MaxSecret*longestEscape
	// maxUnread limits the unread bytes of a log. If a command writes faster than the agent reads, the oldest output is lost.
	maxUnread = wire.MaxOutput + logEnd
	// lastRead is the number of recently read bytes that the agent remembers. It uses them to detect that a log was truncated and
	// rewritten.
	lastRead = 256
	// maxReadings limits how many versions of a secret are masked if the secret changes while a command runs.
	maxReadings = 16
)

// commandLog is an in-memory file that receives a command's stdout or stderr. The part that has been read is freed.
type commandLog struct {
	file *os.File

	mu    sync.Mutex
	read  int64  // the offset of the next byte to read
	last  []byte // the bytes just before the read offset
	freed int64  // the number of bytes freed at the start of the file
}

func newCommandLog(name string) (*commandLog, error) {
	file, err := memoryFile(name, nil)
	if err != nil {
		return nil, err
	}
	if _, err = unix.FcntlInt(file.Fd(), unix.F_SETFL, unix.O_APPEND); err != nil {
		_ = file.Close()
		return nil, err
	}
	return &commandLog{file: file}, nil
}

// size returns the size of the log. A command truncates the log if it opens /dev/stderr for writing. In that case, size() resets the
// read offset to 0. The caller holds mu.
func (l *commandLog) size() int64 {
	info, err := l.file.Stat()
	if err != nil {
		return l.read
	}
	emptied := info.Size() < max(l.read, l.freed)
	if from := l.read - int64(len(l.last)); !emptied && from >= l.freed {
		now := make([]byte, len(l.last))
		n, _ := l.file.ReadAt(now, from)
		emptied = !bytes.Equal(now[:n], l.last)
	}
	if emptied {
		l.read, l.last, l.freed = 0, nil, 0
	}
	return info.Size()
}

// unread returns the number of bytes that have not been read yet.
func (l *commandLog) unread() int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	size := l.size()
	return size - l.read
}

// next reads the next chunk, up to the given size. It also returns how many bytes were lost before that chunk.
func (l *commandLog) next(most int64) (chunk []byte, lost int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	size := l.size()
	if l.freed > l.read {
		lost, l.read, l.last = l.freed-l.read, l.freed, nil
	}
	chunk = make([]byte, min(size-l.read, most, captureChunk))
	n, _ := l.file.ReadAt(chunk, l.read)
	l.read += int64(n)
	l.last = append(l.last, chunk[max(0, n-lastRead):n]...)
	l.last = slices.Delete(l.last, 0, max(0, len(l.last)-lastRead))
	return chunk[:n], lost
}

// trim frees the bytes that have been read, and unread bytes in excess of maxUnread. If the log has no reader (isRead is false),
// trim keeps only the last logEnd bytes.
func (l *commandLog) trim(isRead bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	size := l.size()
	end := size - logEnd
	if isRead {
		end = max(min(end, l.read-lastRead), size-maxUnread)
	}
	if end > l.freed && unix.Fallocate(int(l.file.Fd()), unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, 0, end) == nil {
		l.freed = end
	}
}

// tail returns the end of the log, with secrets masked.
func (l *commandLog) tail(hide mask) string {
	info, err := l.file.Stat()
	if err != nil {
		return ""
	}
	last := make([]byte, min(info.Size(), int64(wire.TailBytes+hide.reach())))
	n, _ := l.file.ReadAt(last, info.Size()-int64(len(last)))
	t := tail{cut: info.Size() > wire.TailBytes}
	_, _ = t.Write(hide.tail(last[:n]))
	return t.String()
}

// capture copies the logs of a command to the output store, and masks secrets on the way.
type capture struct {
	output      *outputWriter
	readSecrets func() secrets
	readings    []secrets // the secrets at the command's start, followed by their most recent versions
	hide        mask

	stdout, stderr capturedStream
}

type capturedStream struct {
	name   string
	log    *commandLog
	masker maskStream
	unsafe int    // the number of bytes to drop after a gap, because they may be the end of a secret
	half   []byte // an incomplete UTF-8 character at the end of the last chunk
}

// captureLogs reads and trims the logs of a command until the returned stop function is called. That function returns once the
// remaining output is stored.
func (a *Agent) captureLogs(t *task, f *files, before secrets) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var work sync.WaitGroup
	// Trim in a separate goroutine, so that a hung disk cannot make the logs fill the memory.
	work.Go(func() {
		for retry.Sleep(ctx, captureInterval) {
			f.stdout.trim(a.outputs != nil)
			f.stderr.trim(a.outputs != nil)
		}
	})
	if a.outputs != nil {
		c := &capture{output: a.outputs.create(t.id), readSecrets: func() secrets { return a.secretsToHide(t) }, readings: []secrets{before}, hide: newMask(before),
			stdout: capturedStream{name: wire.Stdout, log: f.stdout}, stderr: capturedStream{name: wire.Stderr, log: f.stderr}}
		work.Go(func() { c.run(ctx) })
	}
	return func() {
		cancel()
		work.Wait()
	}
}

func (c *capture) run(ctx context.Context) {
	defer c.output.close()
	for retry.Sleep(ctx, captureInterval) {
		c.copy()
	}
	c.copy()
	c.updateMask()
	for _, s := range []*capturedStream{&c.stdout, &c.stderr} {
		c.output.write(s.name, validText(append(s.half, s.masker.close(c.hide)...)))
	}
}

// copy stores the unread part of both logs. Text on stderr is never stored ahead of stdout text that was written earlier.
func (c *capture) copy() {
	stderr := c.stderr.log.unread()
	c.copyStream(&c.stdout, c.stdout.log.unread())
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
			c.output.skip(lost + int64(len(s.masker.held)+len(s.half)))
			s.masker, s.half, s.unsafe = maskStream{}, nil, c.hide.reach()
		}
		if n := min(s.unsafe, len(chunk)); n > 0 {
			c.output.skip(int64(len(s.masker.write(c.hide, chunk[:n]))))
			chunk, s.unsafe = chunk[n:], s.unsafe-n
		}
		var whole []byte
		whole, s.half = splitHalfCharacter(slices.Concat(s.half, s.masker.write(c.hide, chunk)))
		c.output.write(s.name, validText(whole))
	}
}

// updateMask rereads the secrets, because the command may have changed them. If the stored output already contains the new value of
// a secret, all output so far is removed.
func (c *capture) updateMask() {
	now := c.readSecrets()
	added := slices.DeleteFunc(newMask(now), func(value []byte) bool {
		_, known := slices.BinarySearchFunc(c.hide, value, bytes.Compare)
		return known
	})
	if len(added) == 0 {
		return
	}
	if len(c.readings) == maxReadings {
		c.readings = slices.Delete(c.readings, 1, 2)
	}
	c.readings = append(c.readings, now)
	c.hide = newMask(c.readings...)
	c.output.removeIf(func(text []byte) bool { return added.find(text, true) != nil })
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
