package dml_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
	"github.com/anywriter/anywriter/simnode/internal/sql/execute/define"
	"github.com/anywriter/anywriter/simnode/internal/syntax/parse"
)

// scriptsOf16 are like those in testdata, with the answers of PostgreSQL 16 and one statement in
// each command.
const scriptsOf16 = "../../testdata/sql16"

func TestVersion16Scripts(t *testing.T) {
	image, err := define.EmptyImage(pgdata.V16)
	require.NoError(t, err)
	runScripts(t, scriptsOf16, func(t *testing.T) *engine {
		e := newEngine(t)
		e.store, e.peer, e.parser = image.NewStore(), image.NewStore(), parse.NewDialectParser(256, parse.For(pgdata.V16))
		e.store.SetIdentity(1, 1)
		e.store.SetCompile(define.Computed)
		e.peer.SetCompile(define.Computed)
		return e
	})
}

func TestVersion16ScriptsOnPostgreSQL(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	runScriptsOnPostgreSQL(t, scriptsOf16, pgtest.StartFrom(t, "ANYWRITER_PG16_BIN", pgtest.Options{}))
}

// scriptsOf18 has the clauses of PostgreSQL 18 that work with every version.
const scriptsOf18 = "../../testdata/sql18"

func TestVersion18Scripts(t *testing.T) {
	runScripts(t, scriptsOf18, func(t *testing.T) *engine { return newEngine(t).withPeer() })
}

func TestVersion18ScriptsOnPostgreSQL(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	runScriptsOnPostgreSQL(t, scriptsOf18, pgtest.StartFrom(t, "ANYWRITER_PG18_BIN", pgtest.Options{}))
}
