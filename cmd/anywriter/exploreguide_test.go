package main

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
)

// recipe is a shell block of the guide, with the report that the guide shows for it.
type recipe struct {
	section, script string
	report          string // "" if there is no finding
}

func readRecipes(t *testing.T) (recipes []recipe) {
	page, err := os.ReadFile("../../docs/guides/explore.md")
	require.NoError(t, err)
	section := ""
	for _, m := range regexp.MustCompile("(?s)\n## ([^\n]+)|```(sh|text)\n(.*?)```").FindAllStringSubmatch(string(page), -1) {
		switch m[2] {
		case "sh":
			recipes = append(recipes, recipe{section: section, script: m[3]})
		case "text":
			recipes[len(recipes)-1].report = m[3]
		default:
			section = m[1]
		}
	}
	return recipes
}

// TestGuideRecipes runs the shell blocks of docs/guides/explore.md in order, in one directory.
func TestGuideRecipes(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	dir := newWorkplace(t, nil).dir
	if status, _, _ := (workplace{t, dir}).run("psql --version && curl --version"); status != exitOK {
		pgtest.Missing(t, "the recipes need psql and curl")
	}
	recipes := readRecipes(t)
	require.Len(t, recipes, 7)
	for _, r := range recipes {
		t.Run(r.section, func(t *testing.T) {
			if strings.Contains(r.script, "--worker") {
				longtest.SkipBelow(t, longtest.Long)
			}
			if strings.Contains(r.script, "express") {
				expressService.shell(t) // skips the test if the libraries are missing
			}
			status, stdout, stderr := workplace{t, dir}.run("export no_proxy='*'\n" + r.script)
			if r.report == "" {
				require.Equal(t, exitOK, status, stdout+stderr)
				return
			}
			require.Equal(t, exitFailed, status, stdout+stderr)
			runs := regexp.MustCompile(`in \d+ runs`) // the number of clean runs can vary
			require.Contains(t, runs.ReplaceAllString(stdout, ""), runs.ReplaceAllString(r.report, ""))
		})
	}
}
