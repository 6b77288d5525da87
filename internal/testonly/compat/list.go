package main

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// exception is a line of the list. It also covers the subtests of its test.
type exception struct {
	test testID
	// Either entry is the beginning of the changelog's entry, or lostName is an internal name.
	entry, lostName string
}

var exceptionLine = regexp.MustCompile(`^(\S+) +(\S+) +(?:changelog: +(.+)|lost: +(\S+))$`)

// parseList returns the exceptions of a list, which must belong to release.
func parseList(list, release string) (exceptions []exception, _ error) {
	var lines []string
	for line := range strings.Lines(list) {
		if line = strings.TrimSpace(line); line != "" && line[0] != '#' {
			lines = append(lines, line)
		}
	}
	if heading := "release " + release; len(lines) == 0 || lines[0] != heading {
		return nil, fmt.Errorf("the list must begin with %q; a release empties it", heading)
	}
	for _, line := range lines[1:] {
		match := exceptionLine.FindStringSubmatch(line)
		if match == nil {
			return nil, fmt.Errorf(`%q is neither "DIRECTORY TEST changelog: TEXT" nor "DIRECTORY TEST lost: NAME"`, line)
		}
		exceptions = append(exceptions, exception{testID{match[1], match[2]}, match[3], match[4]})
	}
	return exceptions, nil
}

// judge returns the failures that aren't listed, and the exceptions that are wrong.
func judge(results map[testID]result, exceptions []exception, changelog string) (problems []string) {
	var failures []testID
	for id, r := range results {
		if r.status == failed || r.status == notCompiled {
			failures = append(failures, id)
		}
	}
	for _, id := range failures {
		isListed := slices.ContainsFunc(exceptions, func(e exception) bool { return e.test == id || e.test.contains(id) })
		failsBySubtest := slices.ContainsFunc(failures, id.contains)
		switch r := results[id]; {
		case isListed, failsBySubtest:
		case r.status == notCompiled:
			problems = append(problems, fmt.Sprintf("%v doesn't compile, and isn't listed\n%s", id, r.output))
		default:
			problems = append(problems, fmt.Sprintf("%v fails, and isn't listed\n%s", id, r.output))
		}
	}
	for _, e := range exceptions {
		if fault := e.check(results[e.test], changelog); fault != "" {
			problems = append(problems, fmt.Sprintf("%v is listed, but %s", e.test, fault))
		}
	}
	slices.Sort(problems)
	return problems
}

// contains reports whether other is a subtest of id.
func (id testID) contains(other testID) bool {
	return id.dir == other.dir && strings.HasPrefix(other.name, id.name+"/")
}

// check says what is wrong with an exception for a test with the result r, or returns "".
func (e exception) check(r result, changelog string) string {
	switch {
	case r.status == unknown:
		return "doesn't exist"
	case r.status == passed:
		return "passes"
	case r.status == skipped:
		return "is skipped"
	case e.entry != "" && countEntries(changelog, e.entry) != 1:
		return fmt.Sprintf(`%d entries under "Unreleased" begin with %q`, countEntries(changelog, e.entry), e.entry)
	case e.lostName != "" && r.status != notCompiled:
		return "compiles, so its failure needs an entry in the changelog"
	case e.lostName != "" && !regexp.MustCompile(`\b`+regexp.QuoteMeta(e.lostName)+`\b`).MatchString(r.output):
		return fmt.Sprintf("the compiler doesn't miss %s\n%s", e.lostName, r.output)
	default:
		return ""
	}
}

// countEntries returns how many entries under "Unreleased" begin with a text. Emphasis doesn't count.
func countEntries(changelog, text string) (n int) {
	_, section, _ := strings.Cut(changelog, "\n## Unreleased\n")
	section, _, _ = strings.Cut(section, "\n## ")
	plain := strings.NewReplacer("**", "").Replace
	for line := range strings.Lines(section) {
		if strings.HasPrefix(plain(strings.TrimPrefix(line, "- ")), plain(text)) && line[0] != '#' {
			n++
		}
	}
	return n
}
