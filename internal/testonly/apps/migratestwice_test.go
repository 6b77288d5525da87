package apps_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/simnode/simtest"
)

// loggingTest keeps what a test logs.
type loggingTest struct {
	testing.TB
	log *strings.Builder
}

func (t loggingTest) Log(args ...any) { fmt.Fprintln(t.log, args...) }

func TestMigratingAfterFilesIsExplained(t *testing.T) {
	for _, m := range lockingTools {
		const seeds = "create table if not exists seeds (n int);\ninsert into seeds values (1);\n"
		repeatable, once := fstest.MapFS{"001_seeds" + m.suffix: {Data: []byte(m.up + seeds)}}, prices(1, m.suffix, m.up)
		dump := fstest.MapFS{"dump.sql": {Data: []byte(seeds + "create table public.prices (id int);")}}
		logOf := func(schema *simtest.Schema, migrate func(t *testing.T, dsn string)) string {
			var log strings.Builder
			t.Run(m.name, func(t *testing.T) { migrate(t, simtest.New(loggingTest{t, &log}, schema).DSN()) })
			return log.String()
		}
		doubles := func(t *testing.T, dsn string) { require.NoError(t, m.apply(t.Context(), dsn, repeatable)) }
		fails := func(t *testing.T, dsn string) {
			require.ErrorContains(t, m.apply(t.Context(), dsn, once), "already exists")
		}
		const remedy = `[^\n]*simtest\.Migrate[^\n]*\n$`
		require.Regexp(t, `^simtest: .*the table of versions of `+m.name+remedy, logOf(simtest.Migrations(m.name, repeatable), doubles))
		require.Regexp(t, `^simtest: .*the table of versions of `+m.name+remedy, logOf(simtest.Migrations(m.name, once), fails))
		require.Regexp(t, `^simtest: .*the table "seeds"`+remedy, logOf(simtest.Files(dump), doubles))
		require.Regexp(t, `^simtest: .*the table "prices"`+remedy, logOf(simtest.Files(dump), fails))
		require.Empty(t, logOf(m.schema(1), func(t *testing.T, dsn string) { require.NoError(t, m.apply(t.Context(), dsn, once)) }))
	}
}
