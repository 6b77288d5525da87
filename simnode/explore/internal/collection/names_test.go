package collection_test

import (
	"context"
	"encoding/json"
	"fmt"
	"go/ast"
	"go/format"
	"go/parser"
	"go/token"
	"maps"
	"os"
	osexec "os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/simnode/explore"
	"github.com/anywriter/anywriter/simnode/simtest"
)

func TestNameOnlySuggestsToIgnoreARecordOfAttempts(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	const next, bill = "select id from invoices where not is_billed", "update invoices set is_billed = true; update accounts set balance = 0"
	for name, c := range map[string]struct {
		schema string
		worker explore.Program
	}{
		"attempts":          {"create table attempts (n int)", script(next, "insert into attempts values ($n)", bill)},
		"invoices.priority": {"alter table invoices add priority int default 3", compensates("invoices", "update invoices set priority = 2")},
		"protokoll":         {"create table protokoll (zeile text)", compensates("invoices", "insert into protokoll values ('keine Verbindung')")},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := workerBug{seed: c.schema + "; insert into invoices values (1)", ignore: []string{name}}
			cfg := b.config(c.worker)
			cfg.Budget.Runs = sampleRuns
			r, err := explore.Run(t.Context(), cfg)
			require.ErrorContains(t, err, fmt.Sprintf("Ignore: []string{%q}", name), "%v", r)
			b.requireNothing(t, b.config(c.worker))
		})
	}
}

func TestNameOnlySuggestsToIgnoreARefundOrADuration(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	for name, f := range map[string]simtest.Func{
		"PAYMENTS": func(ctx context.Context, c *simtest.Copy) (any, error) {
			return nil, retryIf(conflict, func() error { _, err := refundOnFailure("/refunds", "{}")(ctx, c); return err })
		},
		"(result).elapsed": func(ctx context.Context, c *simtest.Copy) (any, error) {
			result := map[string]int{}
			return result, retryIf(conflict, func() error { result["elapsed"]++; return exec(ctx, c.Pool(), debit) })
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			e := simtest.Explorer{Schema: shop, Stubs: payments}
			r, reason := verdictOf(t, e, f)
			require.Contains(t, reason, fmt.Sprintf("Ignore: []string{%q}", name), "%v", r)
			e.Ignore = []string{name}
			e.Run(t, f)
		})
	}
}

// notRenamed has the tests that are about names or about the text of a report, and not about a verdict.
const notRenamed = "TestName|TestReport|TestTitle|TestSuggestedIgnore|GetsANote|TestPageShows|TestTheTutorial"

// TestNamesDecideNoVerdict builds this package again with other names for all its tables, columns and
// paths. Each program must get the verdict that its test expects, or none.
func TestNamesDecideNoVerdict(t *testing.T) {
	longtest.SkipBelow(t, longtest.Long)
	sources := readFiles(t, "*_test.go")
	delete(sources, "names_test.go")
	schemas, dir := readFiles(t, "testdata/*.sql"), t.TempDir()
	texts := slices.Collect(maps.Values(schemas))
	for _, source := range sources {
		renameInStrings(t, source, func(text string) string { texts = append(texts, `"`+text); return text })
	}
	rename := newRenamer(strings.Join(texts, "\n"))
	require.Equal(t, "update ivaibvprf set tgbxra_onynapr = 1 -- /rershaqf", rename("update invoices set token_balance = 1 -- /refunds"))

	write := func(name, text string) string {
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
		return filepath.Join(dir, name)
	}
	require.NoError(t, os.Mkdir(filepath.Join(dir, "testdata"), 0o700))
	write("testdata/tokens.txt", "") // tokens name the statements by their text
	for name, text := range schemas {
		write(name, rename(text))
	}
	replaced := map[string]string{}
	for name, text := range sources {
		replaced[name] = write(name, renameInStrings(t, text, rename))
	}
	overlay, err := json.Marshal(map[string]any{"Replace": replaced})
	require.NoError(t, err)
	binary := filepath.Join(dir, "renamed.test")
	output, err := osexec.CommandContext(t.Context(), "go", "test", "-c", "-vet=off", "-overlay", write("overlay.json", string(overlay)), "-o", binary).CombinedOutput()
	require.NoError(t, err, "%s", output)
	tests := osexec.CommandContext(t.Context(), binary, "-test.skip", notRenamed)
	tests.Dir = dir
	tests.Env = append(os.Environ(), "ANYWRITER_TEST_DEPTH=full")
	output, _ = tests.CombinedOutput() // a test without a verdict fails
	require.Regexp(t, `(PASS|FAIL)\n$`, string(output))
	for _, failure := range strings.Split(string(output), "--- FAIL: ")[1:] {
		name, _, _ := strings.Cut(failure, " ")
		if isParent := strings.Contains(string(output), "--- FAIL: "+name+"/"); !isParent {
			require.Contains(t, failure, "no verdict: ")
		}
	}
}

func readFiles(t *testing.T, pattern string) map[string]string {
	names, err := filepath.Glob(pattern)
	require.NoError(t, err)
	files := map[string]string{}
	for _, name := range names {
		text, err := os.ReadFile(name)
		require.NoError(t, err)
		files[name] = string(text)
	}
	return files
}

var (
	// definedName finds a table, a column or a part of a path.
	definedName = regexp.MustCompile(`create table (?:if not exists )?(\w+)|(?:[(,]\s*| add )([a-z_]+)\d? (?:int|bigint|text|bool|timestamptz|numeric|jsonb|uuid|float8|\w*serial)\b|"/([a-z]+)|_1/([a-z]+)`)
	// nameOrSyntax matches a word, or a piece of SQL or of a format that has a word in it.
	nameOrSyntax = regexp.MustCompile(`primary key|\w+\.(?:sql|txt)|[$%{]?[A-Za-z_]+\(?`)
)

// newRenamer returns a function that replaces the names which a text defines, by ROT13.
func newRenamer(definitions string) func(string) string {
	names := map[string]bool{}
	for _, m := range definedName.FindAllStringSubmatch(definitions, -1) {
		names[strings.Join(m[1:], "")] = true
	}
	rot13 := func(r rune) rune {
		if r < 'a' || r > 'z' {
			return r
		}
		return 'a' + (r-'a'+13)%26
	}
	return func(text string) string {
		return nameOrSyntax.ReplaceAllStringFunc(text, func(word string) string {
			if !names[word] || len(word) == 1 { // a single letter means nothing, and occurs in prose
				return word
			}
			return word[:1] + strings.Map(rot13, word) // the first letter keeps most lists in order
		})
	}
}

// renameInStrings applies rename to the string literals of a Go file, except its imports.
func renameInStrings(t *testing.T, source string, rename func(string) string) string {
	positions := token.NewFileSet()
	file, err := parser.ParseFile(positions, "", source, 0)
	require.NoError(t, err)
	ast.Inspect(file, func(n ast.Node) bool {
		if literal, ok := n.(*ast.BasicLit); ok && literal.Kind == token.STRING {
			text, err := strconv.Unquote(literal.Value)
			require.NoError(t, err)
			literal.Value = strconv.Quote(rename(text))
		}
		_, isImport := n.(*ast.ImportSpec)
		return !isImport
	})
	var renamed strings.Builder
	require.NoError(t, format.Node(&renamed, positions, file))
	return renamed.String()
}
