package multimaster

import (
	"context"
	"sync"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgtype"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
)

var typeDefinitions = []string{
	"create type mood as enum ('sad', 'glad')",
	"create type diary as (day int, moods mood[])",
	"create type span as range (subtype = mood)",
	"create domain short as int check (value < 10)",
	"create type other as enum ('other')",
}

func TestTypesHaveOtherOIDsOnEachNode(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	t.Run("separate servers", func(t *testing.T) {
		var n nodes
		for i := range 3 {
			s := pgtest.Start(t, pgtest.Options{})
			n.addrs, n.admin = append(n.addrs, s.Addr()), s
			for range i { // an OID then names another type on each server
				n.exec(t, "create type skew as enum ()", "drop type skew")
			}
			n.exec(t, append(typeDefinitions, "create role app login")...)
		}
		checkTypes(t, n.dsn("engine=synchronous"))
	})
	t.Run("real", func(t *testing.T) {
		_, n := startReal(t)
		n.exec(t, typeDefinitions...)
		checkTypes(t, n.dsn())
	})
}

func checkTypes(t *testing.T, dsn string) {
	load := func(ctx context.Context, conn *pgx.Conn) ([]*pgtype.Type, error) {
		return conn.LoadTypes(ctx, []string{"mood", "_mood", "diary", "_diary", "span", "short"})
	}
	// The documentation of LoadTypes suggests to load the types once, and to register them on all connections.
	var mu sync.Mutex // also guards the shared EnumCodec, which a scan changes while other logins register it
	var loaded []*pgtype.Type
	loadOnce := func(ctx context.Context, conn *pgx.Conn) (_ []*pgtype.Type, err error) {
		mu.Lock()
		defer mu.Unlock()
		if loaded == nil {
			loaded, err = load(ctx, conn)
		}
		return loaded, err
	}
	for name, typesOf := range map[string]func(context.Context, *pgx.Conn) ([]*pgtype.Type, error){"on each connection": load, "once": loadOnce} {
		t.Run(name, func(t *testing.T) {
			config := drivertest.Config(t, dsn+"&balancer=round_robin")
			config.AfterConnect = func(ctx context.Context, conn *pgx.Conn) error {
				types, err := typesOf(ctx, conn)
				mu.Lock()
				defer mu.Unlock()
				conn.TypeMap().RegisterTypes(types)
				return err
			}
			c, err := cluster.Open(t.Context(), config)
			require.NoError(t, err)
			defer c.Close()

			type diary struct {
				Day   int
				Moods []string
			}
			want := []diary{{1, []string{"sad", "glad"}}}
			oids := map[uint32]bool{}
			for i := 0; len(oids) < 3; i++ {
				require.Less(t, i, 5000, "the nodes have the OIDs %v", oids)
				var got []diary
				var span pgtype.Range[string]
				var short int
				var other any
				rows, _ := c.Query(t.Context(), "select $1::diary[], '[sad,glad]'::span, $2::short, 'other'::other", want, 7) // Err has the error
				mu.Lock()
				_, err := pgx.ForEachRow(rows, []any{&got, &span, &short, &other}, func() error {
					oids[rows.FieldDescriptions()[0].DataTypeOID] = true
					return nil
				})
				mu.Unlock()
				require.NoError(t, err)
				assert.Equal(t, []any{want, "glad", 7, "other"}, []any{got, span.Upper, short, other})
			}
		})
	}
}

func TestOIDsAreReadOnOneNode(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	onBoth(t, func(t *testing.T, n nodes) {
		f := newLockFixture(t, n)
		db := f.spread(t)
		portsOfQuery := func(rest string) []string {
			return portsOf(func() string { return value(t, db, "select "+portSQL+" "+rest) })
		}
		for _, rest := range []string{
			"where 't'::REGCLASS is not null", "where to_regtype('t') is not null", "from pg_type limit 1",
			`from pg_catalog."pg_class" c limit 1`, "from t where tableoid > 0", "where pg_typeof(1)::oid > 0",
		} {
			assert.Equal(t, []string{f.port}, portsOfQuery(rest), rest)
		}
		for _, rest := range []string{"where pg_catalog.pg_backend_pid () > 0", "from t region where 'pg_type' <> ''"} {
			assert.Len(t, portsOfQuery(rest), 3, rest)
		}
	})
}
