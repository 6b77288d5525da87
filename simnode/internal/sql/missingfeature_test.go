package sql_test

import (
	"context"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/simnode"
	"github.com/anywriter/anywriter/simnode/internal/simbed"
)

func TestAHandlerThatCatchesAMissingFeatureCausesAWarning(t *testing.T) {
	cfg, err := pgconn.ParseConfig(simbed.Start(t, simnode.Config{Nodes: 1}).DSN())
	require.NoError(t, err)
	var warnings []string
	cfg.OnNotice = func(_ *pgconn.PgConn, n *pgconn.Notice) {
		warnings = append(warnings, n.Severity+" "+n.Code+" "+n.Message)
	}
	conn, err := pgconn.ConnectConfig(t.Context(), cfg)
	require.NoError(t, err)
	defer conn.Close(context.Background())
	require.NoError(t, conn.Exec(t.Context(), `create extension amcheck; create function works(body text) returns bool language plpgsql as $$
		begin execute body; return true; exception when others then return false; end $$`).Close())

	const xpath = `perform xpath('/a', '<a/>')`
	block := func(body string) string { return "do $do$ begin " + body + "; end $do$" }
	for body, feature := range map[string]string{
		"select xmlparse(document '<a/>')":                                  "XMLPARSE",
		"select xpath('/a', '<a/>')":                                        `function xpath\(`,
		"create extension postgis":                                          `extension "postgis"`,
		"select bt_index_check('pg_class_oid_index')":                       "bt_index_check",
		"select uuidv4()":                                                   "uuidv4",
		"set local client_min_messages = error; select xpath('/a', '<a/>')": "xpath",
		block(xpath + "; exception when feature_not_supported then raise"):  "xpath",
		block(xpath + "; exception when others then raise 'no XML'"):        "xpath",

		block("raise feature_not_supported"):                                                     "",
		block("raise 'xpath is not supported by the simulated cluster' using errcode = '0A000'"): "",
		"select count(*) from pg_class for update":                                               "", // PostgreSQL's own 0A000
		"select 1 / 0":       "",
		"select '0x1F'::int": "", // PostgreSQL 15 refuses it too
	} {
		for range 2 { // each statement gets one warning, however many rows it has
			warnings = nil
			result := conn.ExecParams(t.Context(), "select bool_or(works($1)) from generate_series(1, 3)", [][]byte{[]byte(body)}, nil, nil, nil).Read()
			require.NoError(t, result.Err, body)
			assert.Equal(t, "f", string(result.Rows[0][0]), body)
			if feature == "" {
				assert.Empty(t, warnings, body)
			} else if assert.Len(t, warnings, 1, body) {
				assert.Regexp(t, "^WARNING 01000 an exception handler has caught .*"+feature+".*--postgres", warnings[0])
			}
		}
	}

	warnings = nil
	results, err := conn.Exec(t.Context(), `create table docs (ok bool); create function is_xml(body text) returns bool language plpgsql as $$
		begin perform xmlparse(document body); return true; exception when others then return false; end $$;
		insert into docs values (is_xml('<a/>')) returning ok`).ReadAll()
	require.NoError(t, err)
	require.Equal(t, "f", string(results[2].Rows[0][0]))
	require.Len(t, warnings, 1)
	require.Regexp(t, "XMLPARSE", warnings[0])

	warnings = nil
	require.ErrorContains(t, conn.Exec(t.Context(), block(xpath+"; exception when division_by_zero then null")).Close(), "0A000")
	require.Empty(t, warnings, "the client has the error itself")
}
