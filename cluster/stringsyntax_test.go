package cluster_test

import (
	"context"
	"database/sql"
	"fmt"
	"strconv"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/drivertest"
	"github.com/anywriter/anywriter/internal/longtest"
	"github.com/anywriter/anywriter/internal/pgtest"
	"github.com/anywriter/anywriter/sqltest/faultproxy"
)

// stringSyntaxes are session settings, each with two expressions. Under the default settings, the
// text between them seems to be a part of a string.
var stringSyntaxes = []struct{ setting, first, second string }{
	{"standard_conforming_strings=off", `'O\'Brien'`, `'D\'Arcy'`},
	{"client_encoding=SJIS", "E'\x95\x5c'", "1 /* ' */"}, // one character whose second byte is a backslash
	{"client_encoding=BIG5", "E'\xb3\x5c'", "1 /* ' */"},
	{"client_encoding=GB18030", "E'\xb1\x5c'", "1 /* ' */"},
	{"client_encoding=SHIFT_JIS_2004", "E'\x81\x5f\\'", "1 /* ' */"}, // the server converts the first two bytes to a backslash
}

func TestCommandsBetweenStrings(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	server := pgtest.Start(t, pgtest.Options{})
	runScript(t, server, "create table marks (id int)")
	id := 0
	insert := func() string {
		id++
		return fmt.Sprintf("insert into marks values (%d)", id)
	}
	written := func() string {
		return drivertest.Control(t, server, "select count(*) from marks where id = "+strconv.Itoa(id))
	}
	for _, syntax := range stringSyntaxes {
		t.Run(syntax.setting, func(t *testing.T) {
			db, proxy := throughProxy(t, drivertest.Patient(server.DSN()), server.Addr(), syntax.setting, "default_query_exec_mode=exec")
			between := func(commands string) string {
				return fmt.Sprintf("select %s; %s; select %s", syntax.first, commands, syntax.second)
			}

			proxy.MustAdd(atSync("into marks", faultproxy.CutReply, faultproxy.Before))
			_, err := db.Exec(fmt.Sprintf("with a as (select %s), w as (%s), b as (select %s) select 1", syntax.first, insert(), syntax.second))
			assert.Equal(t, driver.CommitSent, driver.OutcomeOf(err), "a lost write: %v", err)
			assert.Equal(t, "1", written(), "a lost write")

			_, err = db.Exec(between("begin; "+insert()+"; commit") + "; select 1 / 0")
			drivertest.RequireState(t, err, "22012")
			assert.Equal(t, driver.CommitSent, driver.OutcomeOf(err), "an error after COMMIT: %v", err)

			write := insert()
			err = driver.RunTx(t.Context(), db, nil, func(ctx context.Context, tx *sql.Tx) error {
				require.NoError(t, errorOnly(tx.ExecContext(ctx, write)))
				require.NoError(t, errorOnly(tx.ExecContext(ctx, between("commit and chain"))))
				return errorOnly(tx.ExecContext(ctx, raiseConflict))
			})
			assert.Equal(t, driver.CommitSent, driver.OutcomeOf(err), "COMMIT in RunTx: %v", err)
			assert.Equal(t, "1", written(), "COMMIT in RunTx")

			require.NoError(t, errorOnly(db.Exec(fmt.Sprintf("select %s, set_config($$work_mem$$, $$77kB$$, false), %s", syntax.first, syntax.second))))
			var workMem string
			require.NoError(t, db.QueryRow("show work_mem").Scan(&workMem))
			assert.NotEqual(t, "77kB", workMem, "the session is reset")
		})
	}
}

// Data that would be a command under other settings doesn't disturb a transaction.
func TestCommandInString(t *testing.T) {
	drivertest.WithShared(t, func(t *testing.T) {
		err := driver.RunTx(t.Context(), drivertest.OpenShared(t), nil, func(ctx context.Context, tx *sql.Tx) error {
			return errorOnly(tx.ExecContext(ctx, `select txid_current(), 'a\', '; commit; --'`))
		})
		require.NoError(t, err)
	})
}
