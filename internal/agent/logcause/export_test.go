package logcause

import "slices"

const MaxLines = maxLines

func (r *Reader) Knows(c Cause) bool {
	return slices.ContainsFunc(r.signs, func(s sign) bool { return s.cause == c })
}
