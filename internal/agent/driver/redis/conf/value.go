package conf

import (
	"cmp"
	"errors"
	"math"
	"net"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

var (
	errInvalid    = errors.New("no release accepts the value")
	errNotAllowed = errors.New("this server version does not allow the value")
	errUnclear    = errors.New("the server may or may not accept the value")
)

func (s setting) isList() bool {
	return slices.Contains([]string{"save", "buffers", "numbers", "source", "addresses", "flags"}, s.kind)
}

// parse returns the normal spelling of a directive's value. Some directives add to the previous value.
func (s setting) parse(args []string, previous string) (string, error) {
	switch {
	case s.kind == "":
		return parseUnknown(strings.Join(args, " ")), nil
	case s.isList() && len(args) == 0:
		return "", errUnclear
	case s.isList() && len(args) == 1:
		return s.parseList(strings.Fields(args[0]), previous)
	case s.isList():
		return s.parseList(args, previous)
	case len(args) != 1:
		return "", errInvalid
	}
	word, lower := args[0], strings.ToLower(args[0])
	switch s.kind {
	case "bool":
		return lower, unless(lower == "yes" || lower == "no", errInvalid)
	case "enum":
		if s.name == "oom-score-adj" && lower == "relative" {
			return "yes", nil
		}
		return lower, unless(slices.Contains(s.allowed, lower), errNotAllowed)
	case "int", "bytes", "bytes%":
		return s.parseNumber(lower)
	case "octal":
		n, err := strconv.ParseUint(word, 8, 9)
		return strconv.FormatUint(n, 8), unless(err == nil, errUnclear)
	case "events":
		return s.parseEvents(word)
	case "address":
		return word, unless(addressPattern.MatchString(word), errUnclear)
	case "filename":
		return word, unless(!strings.ContainsAny(word, `/\`), errInvalid)
	}
	return word, nil
}

func unless(ok bool, err error) error {
	if ok {
		return nil
	}
	return err
}

// parseUnknown normalizes a value of unknown type, such as a module's setting.
func parseUnknown(text string) string {
	if n, ok := ParseBytes(text); ok {
		return FormatBytes(n)
	}
	if lower := strings.ToLower(text); lower == "yes" || lower == "no" {
		return lower
	}
	return text
}

var (
	addressPattern = regexp.MustCompile(`^[\w.:*%-]*$`)
	bytesPattern   = regexp.MustCompile(`^(-?\d*)([kmg]?b?)$`)
	units          = map[string]int64{"": 1, "b": 1, "k": 1e3, "m": 1e6, "g": 1e9, "kb": 1 << 10, "mb": 1 << 20, "gb": 1 << 30}
)

// ParseBytes parses a size such as 4mb.
func ParseBytes(text string) (int64, bool) {
	parts := bytesPattern.FindStringSubmatch(strings.ToLower(text))
	if parts == nil {
		return 0, false
	}
	n, err := strconv.ParseInt(parts[1], 10, 64)
	return n * units[parts[2]], err == nil && max(n, -n) <= math.MaxInt64/units[parts[2]]
}

// FormatBytes spells a size exactly, with the largest possible unit.
func FormatBytes(n int64) string {
	for _, unit := range []string{"gb", "g", "mb", "m", "kb"} {
		if n > 0 && n%units[unit] == 0 {
			return strconv.FormatInt(n/units[unit], 10) + unit
		}
	}
	return strconv.FormatInt(n, 10)
}

func (s setting) parseNumber(word string) (string, error) {
	if number, found := strings.CutSuffix(word, "%"); found && s.kind == "bytes%" {
		n, err := strconv.ParseUint(number, 10, 8)
		if err == nil && n == 0 {
			return "0", nil
		}
		return word, unless(err == nil && n <= 100, errInvalid)
	}
	n, ok := ParseBytes(word)
	switch {
	case !bytesPattern.MatchString(word):
		return "", errInvalid
	case !ok, n < 0 && s.allowed[0] == "":
		return "", errUnclear
	case s.kind == "int" && word != strconv.FormatInt(n, 10):
		return "", errNotAllowed
	}
	if len(s.allowed) == 2 {
		least, _ := ParseBytes(s.allowed[0])
		if most, bounded := ParseBytes(s.allowed[1]); n < least || bounded && n > most {
			return "", errNotAllowed
		}
	}
	switch {
	case s.name == "hz": // the server corrects this value silently
		return strconv.FormatInt(min(max(n, 1), 500), 10), nil
	case s.kind == "int":
		return word, nil
	}
	return FormatBytes(n), nil
}

// parseEvents sorts the letters of notify-keyspace-events. The table lists the letters that A does not stand for.
func (s setting) parseEvents(word string) (string, error) {
	const inA = "g$lshzxetd"
	if strings.Trim(word, inA+"A"+s.allowed[0]) != "" {
		return "", errNotAllowed
	}
	letters := []rune(word)
	if strings.Contains(word, "A") || strings.Trim(inA, word) == "" {
		// If A is set, some releases do not report the letters n, o, c and a.
		letters = append(slices.DeleteFunc(letters, func(r rune) bool { return strings.ContainsRune(inA+"noca", r) }), 'A')
	}
	slices.Sort(letters)
	return string(slices.Compact(letters)), nil
}

func (s setting) parseList(words []string, previous string) (string, error) {
	switch s.kind {
	case "save":
		return parseSave(words, previous)
	case "buffers":
		return parseBuffers(append(strings.Fields(previous), words...))
	case "source":
		return parseSource(words)
	case "addresses":
		return strings.Join(words, " "), unless(addressPattern.MatchString(strings.Join(words, "")), errUnclear)
	case "flags":
		flags := strings.Fields(strings.ToLower(strings.Join(words, " ")))
		slices.Sort(flags)
		unknown := slices.ContainsFunc(flags, func(flag string) bool { return !slices.Contains(s.allowed, flag) })
		return strings.Join(slices.Compact(flags), " "), unless(!unknown, errNotAllowed)
	}
	var numbers []string
	for _, word := range words {
		n, err := strconv.ParseFloat(word, 64)
		if err != nil {
			return "", errInvalid
		}
		numbers = append(numbers, strconv.FormatFloat(n, 'g', -1, 64))
	}
	return strings.Join(numbers, " "), unless(s.allowed[0] == "" || s.allowed[0] == strconv.Itoa(len(words)), errInvalid)
}

// parseSave appends pairs of seconds and changes. An empty list removes all pairs.
func parseSave(words []string, previous string) (string, error) {
	const longest = 1000
	if len(words) == 0 {
		return "", nil
	}
	for i, word := range words {
		n, err := strconv.Atoi(word)
		if err != nil || n < 0 || n == 0 && i%2 == 0 || len(words)%2 != 0 {
			return "", errInvalid
		}
		previous += " " + strconv.Itoa(n)
		if len(previous) > longest {
			return "", errUnclear
		}
	}
	return strings.TrimSpace(previous), nil
}

// parseBuffers keeps the last limits for each class of clients.
func parseBuffers(words []string) (string, error) {
	classes := []string{"normal", "replica", "pubsub"}
	limits := make([]string, len(classes))
	for group := range slices.Chunk(words, 4) {
		at := slices.Index(classes, strings.Replace(strings.ToLower(group[0]), "slave", "replica", 1))
		if at < 0 || len(group) != 4 {
			return "", errInvalid
		}
		hard, hardOK := ParseBytes(group[1])
		soft, softOK := ParseBytes(group[2])
		seconds, err := strconv.Atoi(group[3])
		if !hardOK || !softOK || err != nil {
			return "", errUnclear
		}
		limits[at] = strings.Join([]string{classes[at], FormatBytes(hard), FormatBytes(soft), strconv.Itoa(seconds)}, " ")
	}
	return strings.Join(limits, " "), nil
}

// parseSource returns the value of replicaof as HOST:PORT, or "" for a primary.
func parseSource(words []string) (string, error) {
	if len(words) != 2 {
		return "", errInvalid
	}
	if strings.EqualFold(words[0]+" "+words[1], "no one") {
		return "", nil
	}
	port, err := strconv.ParseUint(words[1], 10, 16)
	return net.JoinHostPort(words[0], strconv.FormatUint(port, 10)),
		cmp.Or(unless(err == nil, errInvalid), unless(addressPattern.MatchString(words[0]), errUnclear))
}
