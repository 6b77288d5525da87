package main

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestListBelongsToOneRelease(t *testing.T) {
	for list, want := range map[string]string{
		"# comment\n\nrelease abc\n":       "",
		"":                                 "a release empties it",
		"release older\n":                  "a release empties it",
		"release abc\ndriver TestA":        "is neither",
		"release abc\ndriver TestA lost: ": "is neither",
	} {
		if _, err := parseList(list, "abc"); want == "" {
			require.NoError(t, err)
		} else {
			require.ErrorContains(t, err, want, list)
		}
	}
}

func TestJudge(t *testing.T) {
	const changelog = "# Changelog\n\n## Unreleased\n\n- **Probes change.** More.\n- Pools grow.\n\n## abc - 2027-01-02\n\n- Old news.\n"
	fails, broken := result{status: failed}, result{notCompiled, "a_test.go:1:2: undefined: spareTime"}
	for name, c := range map[string]struct {
		results    map[string]result
		line, want string
	}{
		"nothing fails":       {map[string]result{"TestA": {status: passed}}, "", ""},
		"unlisted failure":    {map[string]result{"TestA": fails}, "", "p TestA fails, and isn't listed"},
		"unlisted error":      {map[string]result{"TestA": broken}, "", "p TestA doesn't compile, and isn't listed"},
		"announced":           {map[string]result{"TestA": fails}, "p TestA changelog: Probes change. More", ""},
		"with its subtests":   {map[string]result{"TestA": fails, "TestA/x": fails}, "p TestA changelog: Pools", ""},
		"one subtest":         {map[string]result{"TestA": fails, "TestA/x": fails}, "p TestA/x changelog: Pools", ""},
		"another subtest":     {map[string]result{"TestA": fails, "TestA/x": fails, "TestA/xy": fails}, "p TestA/x changelog: Pools", "p TestA/xy fails, and isn't listed"},
		"an earlier entry":    {map[string]result{"TestA": fails}, "p TestA changelog: Old news.", `p TestA is listed, but 0 entries under "Unreleased" begin with "Old news."`},
		"an ambiguous entry":  {map[string]result{"TestA": fails}, "p TestA changelog: P", `p TestA is listed, but 2 entries under "Unreleased" begin with "P"`},
		"passes":              {map[string]result{"TestA": {status: passed}}, "p TestA changelog: Pools", "p TestA is listed, but passes"},
		"skipped":             {map[string]result{"TestA": {status: skipped}}, "p TestA changelog: Pools", "p TestA is listed, but is skipped"},
		"in another package":  {map[string]result{"TestA": {status: passed}}, "q TestA changelog: Pools", "q TestA is listed, but doesn't exist"},
		"a lost name":         {map[string]result{"TestA": broken}, "p TestA lost: spareTime", ""},
		"another name":        {map[string]result{"TestA": broken}, "p TestA lost: spare", "p TestA is listed, but the compiler doesn't miss spare"},
		"a name as an excuse": {map[string]result{"TestA": fails}, "p TestA lost: spareTime", "p TestA is listed, but compiles, so its failure needs an entry in the changelog"},
	} {
		t.Run(name, func(t *testing.T) {
			exceptions, err := parseList("release abc\n"+c.line, "abc")
			require.NoError(t, err)
			results := make(map[testID]result)
			for name, r := range c.results {
				results[testID{"p", name}] = r
			}
			var headlines []string
			for _, problem := range judge(results, exceptions, changelog) {
				headline, _, _ := strings.Cut(problem, "\n")
				headlines = append(headlines, headline)
			}
			require.Equal(t, c.want, strings.Join(headlines, "\n"))
		})
	}
}
