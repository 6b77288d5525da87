package tidy_test

import (
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/tidy"
)

func TestTroubleshootingQuotesTheClient(t *testing.T) {
	files, err := tidy.Load(os.DirFS("../../.."))
	require.NoError(t, err)
	page, err := os.ReadFile("../../../" + tidy.TroubleshootingPage)
	require.NoError(t, err)
	for _, finding := range tidy.Troubleshooting(files, string(page)) {
		t.Error(finding)
	}
}

// Errors say why a connection was cut or a node was skipped, and users search for those words.
func TestTroubleshootingHasTheReasons(t *testing.T) {
	page, err := os.ReadFile("../../../" + tidy.TroubleshootingPage)
	require.NoError(t, err)
	for _, reason := range []string{
		"the node was declared down",
		"another node was promoted",
		"its server is silent, and the address leads to another one",
		"the cluster was closed",
		"is the same server as",
	} {
		if !strings.Contains(string(page), "`"+reason+"`") {
			t.Errorf("%s lacks %q", tidy.TroubleshootingPage, reason)
		}
	}
}

func TestTroubleshootingFindsPlantedFaults(t *testing.T) {
	const (
		message = `const text = "all %d nodes are down"`
		warning = `func f() { events.Warn(fmt.Sprintf("all %d nodes are down", 3)) }`
		entry   = "### `all … nodes are down`\n"
		foreign = "## Errors from the server or the network\n"
	)
	for name, c := range map[string]struct {
		path, code, page string
		findings         int
	}{
		"the same words":            {"cluster/a.go", message, entry, 0},
		"other words":               {"cluster/a.go", message, "### `all … nodes are gone`", 1},
		"another order":             {"cluster/a.go", message, "### `nodes … all`", 1},
		"other words in a table":    {"cluster/a.go", message, "| message | remedy |\n|---|---|\n| `down`, `gone` | `doctor` |", 1},
		"a table of something else": {"cluster/a.go", message, "| message |\n\n| setting |\n| `zone` |", 0},
		"only in a comment":         {"cluster/a.go", "// " + message, entry, 1},
		"only in a test":            {"cluster/a_test.go", message, entry, 1},
		"only in the simulator":     {"simnode/a.go", message, entry, 1},
		"the server's words":        {"cluster/a.go", "", foreign + entry, 0},
		"after the server's words":  {"cluster/a.go", "", foreign + "## Warnings\n" + entry, 1},
		"an explained warning":      {"cluster/a.go", warning, entry, 0},
		"an unexplained warning":    {"cluster/a.go", warning, "", 1},
		"a warning with its remedy": {"cluster/a.go", `func f() { warn("a node is down. " + "Remove it") }`, "", 0},
		"a remedy's verb as a noun": {"cluster/a.go", `func f() { warn("discovery: set is empty") }`, "", 1},
		"a noun in a later clause":  {"cluster/a.go", `func f() { warn("a node is down; check failed") }`, "", 1},
	} {
		t.Run(name, func(t *testing.T) {
			file, err := tidy.Parse(c.path, []byte("package p\n"+c.code))
			require.NoError(t, err)
			require.Len(t, tidy.Troubleshooting([]*tidy.File{file}, c.page), c.findings)
		})
	}
}
