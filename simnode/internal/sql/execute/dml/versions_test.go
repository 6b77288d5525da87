package dml_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
	"github.com/anywriter/anywriter/simnode/internal/sql/execute/define"
	"github.com/anywriter/anywriter/simnode/internal/syntax/parse"
)

// scriptsOf names a folder of scripts like those in testdata, with the answers of a version of
// PostgreSQL and one statement in each command.
func scriptsOf(v pgdata.Version) string { return fmt.Sprintf("../../testdata/sql%d", v) }

func runVersionScripts(t *testing.T, v pgdata.Version) {
	image, err := define.EmptyImage(v)
	require.NoError(t, err)
	runScripts(t, scriptsOf(v), func(t *testing.T) *engine {
		e := newEngine(t)
		e.store, e.peer, e.parser = image.NewStore(), image.NewStore(), parse.NewDialectParser(256, parse.For(v))
		e.store.SetIdentity(1, 1)
		e.store.SetCompile(define.Computed)
		e.peer.SetCompile(define.Computed)
		return e
	})
}

func runScriptsOnVersion(t *testing.T, dir string, v pgdata.Version) {
	longtest.SkipBelow(t, longtest.Full)
	runScriptsOnPostgreSQL(t, dir, pgtest.StartFrom(t, fmt.Sprintf("ANYWRITER_PG%d_BIN", v), pgtest.Options{}))
}

func TestVersion16Scripts(t *testing.T) { runVersionScripts(t, pgdata.V16) }
func TestVersion17Scripts(t *testing.T) { runVersionScripts(t, pgdata.V17) }
func TestVersion18Scripts(t *testing.T) { runVersionScripts(t, pgdata.V18) }

func TestVersion16ScriptsOnPostgreSQL(t *testing.T) {
	runScriptsOnVersion(t, scriptsOf(pgdata.V16), pgdata.V16)
}

func TestVersion17ScriptsOnPostgreSQL(t *testing.T) {
	runScriptsOnVersion(t, scriptsOf(pgdata.V17), pgdata.V17)
}

func TestVersion18ScriptsOnPostgreSQL(t *testing.T) {
	runScriptsOnVersion(t, scriptsOf(pgdata.V18), pgdata.V18)
}
