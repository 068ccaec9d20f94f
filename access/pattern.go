package access

// overlaps reports whether some name matches both patterns. A pattern without * and ? matches only itself.
func overlaps(a, b string) bool {
	// common[j] records whether a[i:] and b[j:] overlap.
	common := make([]bool, len(b)+1)
	common[len(b)] = true
	for j := len(b) - 1; j >= 0; j-- {
		common[j] = common[j+1] && b[j] == '*'
	}
	for i := len(a) - 1; i >= 0; i-- {
		after := common[len(b)] // whether a[i+1:] and b[j+1:] overlap
		common[len(b)] = after && a[i] == '*'
		for j := len(b) - 1; j >= 0; j-- {
			before := common[j]
			if a[i] == '*' || b[j] == '*' {
				common[j] = before || common[j+1]
			} else {
				common[j] = after && (a[i] == b[j] || a[i] == '?' || b[j] == '?')
			}
			after = before
		}
	}
	return common[0]
}

// covers reports whether the first pattern matches every name that the second pattern matches. In both patterns, * stands for any
// number of characters and ? for exactly one. A pattern without wildcards matches only itself.
func covers(pattern, other string) bool {
	// After a mismatch, backtrack and let the last * consume one more character.
	star, taken := -1, 0
	p, o := 0, 0
	for o < len(other) {
		switch {
		case p < len(pattern) && pattern[p] == '*':
			star, taken = p, o
			p++
		case p < len(pattern) && other[o] != '*' && (pattern[p] == other[o] || pattern[p] == '?'):
			p++
			o++
		case star >= 0:
			taken++
			p, o = star+1, taken
		default:
			return false
		}
	}
	for p < len(pattern) && pattern[p] == '*' {
		p++
	}
	return p == len(pattern)
}
