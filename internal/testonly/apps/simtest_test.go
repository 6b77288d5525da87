package apps_test

import (
	"context"
	"database/sql"
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"
	"gorm.io/driver/postgres"
	"gorm.io/gorm"

	"github.com/anywriter/anywriter/simnode/simtest"
)

// ownDatabases requires that three parallel tests each get the schema's one price and see only
// their own insert: on the driver in real and in virtual time, and on lib/pq.
func ownDatabases(t *testing.T, schema *simtest.Schema) {
	insert := func(t *testing.T, db *sql.DB) {
		_, err := db.Exec("insert into prices (id, cents) values (2, 1)")
		require.NoError(t, err)
		var sum int
		require.NoError(t, db.QueryRow("select sum(cents) from prices").Scan(&sum))
		require.Equal(t, 501, sum)
	}
	t.Run("real time", func(t *testing.T) {
		t.Parallel()
		insert(t, simtest.New(t, schema).SQL())
	})
	t.Run("virtual time", func(t *testing.T) {
		t.Parallel()
		synctest.Test(t, func(t *testing.T) { insert(t, simtest.New(t, schema).SQL()) })
	})
	t.Run("pq", func(t *testing.T) {
		t.Parallel()
		db, err := sql.Open("postgres", simtest.New(t, schema).DSN())
		require.NoError(t, err)
		defer db.Close()
		insert(t, db)
	})
}

func TestSchemaFromMigrations(t *testing.T) {
	for _, m := range lockingTools {
		t.Run(m.name, func(t *testing.T) { ownDatabases(t, m.schema(2)) })
	}
}

func TestSchemaFromGORM(t *testing.T) {
	type Price struct {
		ID    int
		Cents int `gorm:"index"`
	}
	ownDatabases(t, simtest.Migrate(func(ctx context.Context, dsn string) error {
		conn, err := sql.Open("pgx", dsn)
		if err != nil {
			return err
		}
		defer conn.Close()
		db, err := gorm.Open(postgres.New(postgres.Config{Conn: conn}))
		if err != nil {
			return err
		}
		if err := db.WithContext(ctx).AutoMigrate(&Price{}); err != nil {
			return err
		}
		return db.WithContext(ctx).Create(&Price{Cents: 500}).Error
	}))
}

// fatalRecorder keeps the text of Fatalf, and ends its caller by a panic.
type fatalRecorder struct {
	testing.TB
	text string
}

func (r *fatalRecorder) Fatalf(format string, args ...any) {
	r.text = fmt.Sprintf(format, args...)
	panic(r)
}

func TestSchemaFromWrongMigration(t *testing.T) {
	for _, m := range lockingTools {
		t.Run(m.name, func(t *testing.T) {
			m.up += "select from nowhere;\n"
			r := &fatalRecorder{TB: t}
			require.PanicsWithValue(t, r, func() { simtest.New(r, m.schema(1)) })
			require.Contains(t, r.text, "42P01")
		})
	}
}
