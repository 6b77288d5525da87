package migration

import (
	"cmp"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

var (
	sqlName         = regexp.MustCompile(`(?i)\.sql$`)
	compressedSQL   = regexp.MustCompile(`(?i)\.sql\.(gz|zst|bz2|xz|lz4|zip)$`)
	numbered        = regexp.MustCompile(`^\d`)
	versioned       = regexp.MustCompile(`^[Vv]?\d`)
	numberedSQL     = regexp.MustCompile(`^\d.*\.sql$`)
	versionedSQL    = regexp.MustCompile(`^\d+_.*\.sql$`)
	timestampedSQL  = regexp.MustCompile(`^\d{14}_.*\.sql$`)
	numberedProgram = regexp.MustCompile(`^[Vvm]?\d.*\.(go|[cm]?[jt]s|py|rb|java|kt|scala|exs|rs|php|cs|sh)$`)
	// toolsDownFile matches the paths of the down migrations of Sqitch, Flyway and Postgrator.
	toolsDownFile = regexp.MustCompile(`(^|/)(revert/|down/|U\d[\d._]*__|\d+\.undo\.)`)
	// possibleDownFile matches names that no known tool has, but that a project's own runner may skip.
	possibleDownFile = regexp.MustCompile(`(?i)[._/-](down|rollback|undo)\.sql$|(^|/)(rollbacks?|undo)/`)
)

// filter returns the paths whose last element matches.
func filter(names []string, base *regexp.Regexp) []string {
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool { return !base.MatchString(path.Base(name)) })
}

// allMatch reports whether there are paths, and the last element of each one matches.
func allMatch(names []string, base *regexp.Regexp) bool {
	return len(names) > 0 && len(filter(names, base)) == len(names)
}

func isSQL(name string) bool { return sqlName.MatchString(name) }

func isSeed(name string) bool { return strings.Contains(strings.ToLower(path.Base(name)), "seed") }

func isHidden(name string) bool { return strings.HasPrefix(path.Base(name), ".") }

// isDown reports whether a file or a folder has the name of a down migration.
func isDown(name string) bool {
	return hasDirection(name, "down") || hasDirection(name, "undo") && numbered.MatchString(path.Base(name)) || path.Base(name) == "revert"
}

// hasDirection reports whether a file's name is like up.sql or 1_a.up.sql, for the direction "up".
func hasDirection(name, direction string) bool {
	stem := strings.ToLower(strings.TrimSuffix(path.Base(name), path.Ext(name)))
	return stem == direction || strings.HasSuffix(stem, "."+direction)
}

// version returns the number with which a file's name begins, without leading zeros.
func version(name string) string {
	base := path.Base(name)
	return strings.TrimLeft(base[:len(base)-len(strings.TrimLeft(base, "0123456789"))], "0")
}

// compareNumbers compares decimal numbers of any length by value.
func compareNumbers(a, b string) int {
	a, b = strings.TrimLeft(a, "0"), strings.TrimLeft(b, "0")
	return cmp.Or(cmp.Compare(len(a), len(b)), cmp.Compare(a, b))
}

// compareNaturally orders names with their numbers by value: 2 comes before 10.
func compareNaturally(a, b string) int {
	restA, restB := a, b
	for restA != "" && restB != "" {
		var x, y string
		x, restA = cutRun(restA)
		y, restB = cutRun(restB)
		order := cmp.Compare(x, y)
		if isDigit(x[0]) && isDigit(y[0]) {
			order = compareNumbers(x, y)
		}
		if order != 0 {
			return order
		}
	}
	return cmp.Or(cmp.Compare(restA, restB), cmp.Compare(a, b))
}

// cutRun returns the leading digits, or the leading other characters, of a text that isn't empty.
func cutRun(text string) (run, rest string) {
	n := 1
	for n < len(text) && isDigit(text[n]) == isDigit(text[0]) {
		n++
	}
	return text[:n], text[n:]
}

func isDigit(c byte) bool { return '0' <= c && c <= '9' }

// compareVersions orders files by their leading number, then by their text. Files without a number
// come last.
func compareVersions(a, b string) int {
	switch hasA, hasB := isDigit(path.Base(a)[0]), isDigit(path.Base(b)[0]); {
	case hasA && !hasB:
		return -1
	case hasB && !hasA:
		return 1
	}
	return cmp.Or(compareNumbers(version(a), version(b)), cmp.Compare(a, b))
}

// compareTimestamps is the order of node-pg-migrate. A number of 17 digits is a time in UTC, and
// any other number counts milliseconds since 1970.
func compareTimestamps(a, b string) int {
	millis := func(name string) string {
		number := version(name)
		if len(number) == 17 {
			if t, err := time.Parse("20060102150405.000", number[:14]+"."+number[14:]); err == nil {
				return strconv.FormatInt(t.UnixMilli(), 10)
			}
		}
		return number
	}
	return cmp.Or(compareNumbers(millis(a), millis(b)), compareNaturally(a, b))
}

// duplicateVersion returns the index of the first of two sorted files that have the same version, or -1.
func duplicateVersion(names []string) int {
	for i := 1; i < len(names); i++ {
		if version(names[i-1]) == version(names[i]) {
			return i - 1
		}
	}
	return -1
}
