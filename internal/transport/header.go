package transport

// Printable reports whether a header value is safe to record. It must be printable ASCII, and no longer than limit.
func Printable(text string, limit int) bool {
	for i := range len(text) {
		if text[i] < ' ' || text[i] > '~' {
			return false
		}
	}
	return len(text) <= limit
}
