package output

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"iter"
	"math"
	"os"
	"slices"
	"time"
	"unicode/utf8"

	"golang.org/x/sys/unix"

	"github.com/replicante-io/playbooks/agent/wire"
)

// A segment is a sequence of records. Each record has a one-byte stream number, a two-byte text length, and the text.
const (
	recordHeader = 3
	// segmentSize is the size at which the writer starts a new segment.
	segmentSize = 256 << 10
	// diskReserve is the disk space that must stay free for the journal and the datastore. If less space is free, no new segment is
	// started.
	diskReserve = 64 << 20
)

// streamNames maps a record's stream number to the stream's name.
var streamNames = []string{1: wire.Stdout, 2: wire.Stderr}

// Writer writes the output of one action. It returns no errors: a failed write becomes a gap in the output.
type Writer struct {
	store  *Store
	output *Output
	file   *os.File // the open segment; nil if the next record starts a new segment
	size   int64    // the size of the open segment
	end    int64
	warned bool
}

// Write appends UTF-8 text to the output.
func (w *Writer) Write(stream string, text []byte) {
	for len(text) > 0 {
		n := min(len(text), wire.MaxOutputText)
		for n < len(text) && !utf8.RuneStart(text[n]) {
			n--
		}
		if err := w.writeRecord(stream, text[:n]); err != nil {
			w.warn(err)
			w.skip(int64(n))
		}
		text = text[n:]
	}
}

func (w *Writer) writeRecord(stream string, text []byte) error {
	if w.file == nil || w.size >= segmentSize {
		if err := w.beginSegment(); err != nil {
			return err
		}
	}
	record := binary.BigEndian.AppendUint16([]byte{byte(slices.Index(streamNames, stream))}, uint16(len(text)))
	n, err := w.file.Write(append(record, text...))
	w.size += int64(n)
	if err == nil {
		w.end += int64(len(text))
	}
	s, o := w.store, w.output
	s.mu.Lock()
	defer s.mu.Unlock()
	last := &o.segments[len(o.segments)-1]
	s.size -= last.diskSpace()
	last.size, o.end = w.size, w.end
	s.size += last.diskSpace()
	for len(o.segments) > 1 && o.textSize() > wire.MaxOutput {
		s.removeFirstSegment(o)
	}
	s.makeRoom()
	s.signal()
	return err
}

// textSize returns an upper bound on the bytes of text in the segments. Gaps do not count, so that a gap caused by a full disk does
// not evict earlier output.
func (o *Output) textSize() (size int64) {
	for i, s := range o.segments {
		next := o.end
		if i+1 < len(o.segments) {
			next = o.segments[i+1].offset
		}
		size += min(next-s.offset, s.size)
	}
	return size
}

func (w *Writer) beginSegment() error {
	w.endSegment()
	s := w.store
	if err := os.MkdirAll(s.dir, 0o700); err != nil {
		return err
	}
	var disk unix.Statfs_t
	if unix.Statfs(s.dir, &disk) == nil && disk.Blocks > 0 && disk.Bavail*uint64(disk.Bsize) < diskReserve {
		return fmt.Errorf("less than %d MiB are free in %s", diskReserve>>20, s.dir)
	}
	file, err := os.OpenFile(s.path(w.output.id, w.end), os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	w.file, w.size = file, 0
	s.mu.Lock()
	defer s.mu.Unlock()
	w.output.segments = append(w.output.segments, segment{offset: w.end})
	s.size += segment{}.diskSpace()
	return nil
}

func (w *Writer) endSegment() {
	if w.file != nil {
		_ = w.file.Close()
		w.file = nil
	}
}

func (w *Writer) warn(err error) {
	if !w.warned {
		w.store.log.Warn("output of an action cannot be kept; the action continues", "action", w.output.id, "error", err)
	}
	w.warned = true
}

// skip leaves a gap of n bytes.
func (w *Writer) skip(n int64) {
	if n == 0 {
		return
	}
	w.endSegment()
	w.end += n
	w.store.mu.Lock()
	defer w.store.mu.Unlock()
	w.output.end = w.end
	w.store.signal()
}

// removeIf calls the predicate with the text of each stream. If the predicate returns true, all output so far is removed.
func (w *Writer) removeIf(bad func(text []byte) bool) {
	texts := map[string][]byte{}
	reader := w.store.NewReader(w.output, wire.OutputRequest{})
	for lines := reader.read(); len(lines) > 0; lines = reader.read() {
		for _, line := range lines {
			texts[line.Stream] = append(texts[line.Stream], line.Text...)
		}
	}
	if !bad(texts[wire.Stdout]) && !bad(texts[wire.Stderr]) {
		return
	}
	w.endSegment()
	w.store.mu.Lock()
	defer w.store.mu.Unlock()
	for len(w.output.segments) > 0 {
		w.store.removeFirstSegment(w.output)
	}
}

// Close ends the output, and starts its TTL.
func (w *Writer) Close() {
	s, now := w.store, time.Now()
	if w.file == nil { // an empty segment marks the end of the output for a restarted agent
		_ = w.beginSegment()
	}
	if w.file != nil {
		_ = os.Chtimes(w.file.Name(), now, now)
	}
	w.endSegment()
	s.mu.Lock()
	defer s.mu.Unlock()
	w.output.endTS = now
	s.makeRoom()
	s.expire()
}

// Reader reads an action's output. While it reads, text may be appended and the oldest segments may be removed.
type Reader struct {
	store  *Store
	output *Output
	offset int64 // the offset of the next byte to return

	// These fields track the reader's progress. "segment" is the output offset at which the current segment starts. "position" is
	// the file position of the next record, and "next" is the output offset of that record's text.
	segment, position, next int64
}

// NewReader returns a reader that begins at the requested offset or tail.
func (s *Store) NewReader(o *Output, request wire.OutputRequest) *Reader {
	r := &Reader{store: s, output: o, offset: request.Offset, segment: -1}
	if end := s.endOf(o); request.Tail > 0 {
		r.offset = max(r.offset, end-request.Tail)
	}
	return r
}

// Lines yields the unread output that has been stored so far. If the caller ends the loop early, it must not use the reader again.
func (r *Reader) Lines() iter.Seq[wire.OutputLine] {
	return func(yield func(wire.OutputLine) bool) {
		for end := r.store.endOf(r.output); r.offset < end; {
			for _, line := range r.read() {
				if !yield(line) {
					return
				}
			}
		}
	}
}

// Offset returns the offset of the next byte to read.
func (r *Reader) Offset() int64 { return r.offset }

// endOf returns the offset after the last byte of an output.
func (s *Store) endOf(o *Output) int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	if o.end == unknownEnd && len(o.segments) > 0 {
		last := o.segments[len(o.segments)-1]
		r := Reader{store: s, output: o, offset: math.MaxInt64, segment: last.offset, next: last.offset}
		r.readSegment(last.size)
		o.end = r.next
	}
	return max(o.end, 0)
}

// read returns the next lines, from at most one segment. If it returns no lines, r.offset is the current end of the output.
func (r *Reader) read() []wire.OutputLine {
	for {
		size, found := r.seek()
		if !found {
			return nil
		}
		if lines := r.readSegment(size); len(lines) > 0 {
			return lines
		}
	}
}

// seek moves to the first segment that may have unread text, and returns the size of its file.
func (r *Reader) seek() (size int64, found bool) {
	r.store.mu.Lock()
	defer r.store.mu.Unlock()
	segments := r.output.segments
	for i, s := range segments {
		switch {
		case s.offset < r.segment, s.offset == r.segment && r.position >= s.size:
			continue
		case i+1 < len(segments) && segments[i+1].offset <= r.offset:
			continue
		case s.offset > r.segment:
			r.segment, r.position, r.next = s.offset, 0, s.offset
		}
		return s.size, true
	}
	r.offset = max(r.offset, r.output.end)
	return 0, false
}

// readSegment reads the current segment up to the given file size. It skips missing or damaged records.
func (r *Reader) readSegment(size int64) (lines []wire.OutputLine) {
	raw := readRange(r.store.path(r.output.id, r.segment), r.position, min(size-r.position, 2*segmentSize))
	r.position = size
	for len(raw) >= recordHeader {
		stream, length := int(raw[0]), int(binary.BigEndian.Uint16(raw[1:]))
		if stream == 0 || stream >= len(streamNames) || length > min(len(raw)-recordHeader, wire.MaxOutputText) {
			break
		}
		text := raw[recordHeader : recordHeader+length]
		if !utf8.Valid(text) {
			break
		}
		from := int(min(max(r.offset-r.next, 0), int64(length)))
		for from < length && !utf8.RuneStart(text[from]) {
			from++
		}
		if from < length {
			lines = append(lines, wire.OutputLine{Offset: r.next + int64(from), Stream: streamNames[stream], Text: string(text[from:])})
			r.offset = r.next + int64(length)
		}
		raw, r.next = raw[recordHeader+length:], r.next+int64(length)
	}
	return lines
}

// readRange returns up to n bytes of a file. It returns nothing if the file cannot be read.
func readRange(path string, from, n int64) []byte {
	file, err := os.Open(path)
	if err != nil {
		return nil
	}
	defer file.Close()
	raw := make([]byte, n)
	read, err := file.ReadAt(raw, from)
	if err != nil && !errors.Is(err, io.EOF) {
		return nil
	}
	return raw[:read]
}
