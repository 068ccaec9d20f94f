// Package spelling suggests corrections for misspelled names.
package spelling

import "strings"

// Nearest returns the known name that is most similar to name, or "" if none is close.
func Nearest(name string, known []string) string {
	if len(name) > 64 {
		return ""
	}
	plain := normalized(name)
	best, bestDistance := "", 3
	for _, candidate := range known {
		other := normalized(candidate)
		if plain == other {
			return candidate
		}
		limit := min(2, (min(len(plain), len(other))-1)/2)
		if max(len(plain)-len(other), len(other)-len(plain)) > limit {
			continue
		}
		if d := distance(plain, other); d <= limit && d < bestDistance {
			best, bestDistance = candidate, d
		}
	}
	if best == "" { // try prefixes, so that timeoutSeconds suggests timeout
		for _, candidate := range known {
			if other := normalized(candidate); 2*len(other) >= len(plain) && len(other) > len(normalized(best)) && strings.HasPrefix(plain, other) {
				best = candidate
			}
		}
	}
	return best
}

// Mistyped returns the known name from which an unknown one differs by at most one letter, or "". Unlike Nearest, it is sure enough for a
// refusal.
func Mistyped(name string, known []string) string {
	if near := Nearest(name, known); near != "" && distance(normalized(name), normalized(near)) <= 1 {
		return near
	}
	return ""
}

// Hint returns "; did you mean NAME?" to append to an error message, or "" if no known name is close.
func Hint(name string, known []string) string {
	if near := Nearest(name, known); near != "" {
		return "; did you mean " + near + "?"
	}
	return ""
}

// normalized removes case and separators, so that maxFailures, max-failures and max_failures compare equal.
func normalized(name string) string {
	return strings.ToLower(separators.Replace(name))
}

var separators = strings.NewReplacer("_", "", "-", "", " ", "")

// distance returns the edit distance between a and b. Swapping two adjacent letters counts as one edit.
func distance(a, b string) int {
	var before []int
	previous, current := make([]int, len(b)+1), make([]int, len(b)+1)
	for j := range previous {
		previous[j] = j
	}
	for i := 1; i <= len(a); i++ {
		current[0] = i
		for j := 1; j <= len(b); j++ {
			cost := 1
			if a[i-1] == b[j-1] {
				cost = 0
			}
			current[j] = min(previous[j]+1, current[j-1]+1, previous[j-1]+cost)
			if i > 1 && j > 1 && a[i-1] == b[j-2] && a[i-2] == b[j-1] {
				current[j] = min(current[j], before[j-2]+1)
			}
		}
		before, previous, current = previous, current, make([]int, len(b)+1)
	}
	return previous[len(b)]
}
