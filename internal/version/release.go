package version

import (
	"regexp"
	"strconv"
	"strings"
)

// Release numbers the releases. A program works beside those of the previous release, and refuses older ones. Raise the number in the
// first commit after a release.
const Release = 2

// Header is the header in which the API and its client announce their Release.
const Header = "Replicante-Release"

// Release 1 and the builds before it announce no number, so only the version text shows their age. tools/version has written the count of
// commits into that text. Other ways to build put only the commit there.
const (
	firstRelease      = "df978fb"
	firstReleaseCount = 2287
)

var (
	commitCount   = regexp.MustCompile(`^0\.0\.0\+(\d+)\.g`)
	earlierCommit = regexp.MustCompile(`23920b0|6ba8d61|bfc36b1|0630310|8dc415c|1f2129f`)
)

// TooOld reports whether another program is too old to work beside this one. The argument announced is its Release, or 0 if it has sent
// none. A program whose age is unknown, such as a third-party agent, is not too old.
func TooOld(announced int, text string) bool {
	release, known := releaseOf(announced, text)
	return known && release < Release-1
}

func releaseOf(announced int, text string) (release int, known bool) {
	if announced > 0 {
		return announced, true
	}
	if strings.Contains(text, firstRelease) { // a shallow clone has too low a count
		return 1, true
	}
	if match := commitCount.FindStringSubmatch(text); match != nil {
		if count, _ := strconv.Atoi(match[1]); count >= firstReleaseCount {
			return 1, true
		}
		return 0, true
	}
	return 0, earlierCommit.MatchString(text)
}
