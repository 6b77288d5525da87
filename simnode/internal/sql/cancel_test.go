package sql_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/simnode"
	"github.com/anywriter/anywriter/simnode/internal/simbed"
)

// Each statement cancels itself, and would then end in another way.
func TestCancelInsideAFunction(t *testing.T) {
	const cancel = "left(pg_cancel_backend(pg_backend_pid())::text, 0)"
	synctest.Test(t, func(t *testing.T) {
		conn := simbed.Connect(t, simbed.Start(t, simnode.Config{InMemory: true}), 1)
		for _, sql := range []string{
			"select 1 / (" + cancel + " || repeat('a', 2000) like '%' || repeat('a', 200) || 'b')::int",
			"select 1 / (" + cancel + ` || repeat('a', 300) ~ '(?<=b)a')::int`,
			"select 1 / count(*) from regexp_matches(" + cancel + ` || repeat('a', 300), '(?<=b)a')`,
			"select 1 / (array_fill(" + cancel + ", array[300]) && array_fill(text 'a', array[300]))::int",
			"select 1 / (to_jsonb(array_fill(" + cancel + ", array[300])) @? '$[*] ? (@ > $[*])')::int",
			"do $$ begin execute " + cancel + " || 'no SQL'; end $$",
			"select " + cancel,
		} {
			_, err := conn.Exec(t.Context(), sql)
			assert.Equal(t, "57014", simbed.SQLState(err), sql)
		}
	})
}

// The check of a parameter runs between two statements, when the context of the first has ended.
func TestDomainParameterCallsAFunction(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		conn := simbed.Connect(t, simbed.Start(t, simnode.Config{InMemory: true}), 1)
		simbed.Exec(t, conn, `create function f(int) returns bool language plpgsql as
			$$ begin for i in 1..100 loop execute 'select 1'; end loop; return true; end $$;
			create domain d as int check (f(value)); set statement_timeout = '1h'`)
		for _, between := range []string{"", "begin", "select 1::d"} {
			simbed.Exec(t, conn, between)
			_, err := conn.Exec(t.Context(), "select $1::d, $2::d[]", "1", "{1}")
			require.NoError(t, err)
			_, err = conn.Exec(t.Context(), "explain select $1::d", "1")
			require.NoError(t, err)
		}
	})
}

func TestTimeoutInTheCheckOfAParameter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		conn := simbed.Connect(t, simbed.Start(t, simnode.Config{InMemory: true}), 1)
		simbed.Exec(t, conn, "create domain d as int check (pg_sleep(value) is not null); set statement_timeout = '1s'")
		began := time.Now()
		_, err := conn.Exec(t.Context(), "select $1::d", "60")
		require.Equal(t, "57014", simbed.SQLState(err))
		require.Less(t, time.Since(began), 2*time.Second)
		_, err = conn.Exec(t.Context(), "select $1::d", "0")
		require.NoError(t, err)
	})
}
