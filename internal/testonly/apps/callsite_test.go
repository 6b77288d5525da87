package apps_test

import (
	"context"
	"database/sql"
	"fmt"
	"runtime"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"
	"gorm.io/driver/postgres"
	"gorm.io/gorm"
	"gorm.io/gorm/logger"

	"github.com/anywriter/anywriter/simnode/explore/report"
	"github.com/anywriter/anywriter/simnode/simtest"
)

type wallet struct {
	ID    int
	Cents int
}

func TestExploreNamesTheLinesThatCallGORM(t *testing.T) {
	schema := simtest.Files(fstest.MapFS{"s.sql": {Data: []byte(
		"create table wallets (id int primary key, cents int); insert into wallets values (1, 100)")}}, "s.sql")
	_, _, base, _ := runtime.Caller(0)
	deposit := func(g *gorm.DB) error {
		var w wallet
		if err := g.First(&w, 1).Error; err != nil { // base+3
			return err
		}
		w.Cents += 10
		return g.Save(&w).Error // base+7
	}
	for _, driverName := range []string{"pgx", "postgres"} {
		run := func(ctx context.Context, c *simtest.Copy) (any, error) {
			db, err := sql.Open(driverName, c.DSN())
			if err != nil {
				return nil, err
			}
			defer db.Close()
			g, err := gorm.Open(postgres.New(postgres.Config{Conn: db}), &gorm.Config{Logger: logger.Discard})
			if err != nil {
				return nil, err
			}
			return nil, deposit(g.WithContext(ctx))
		}
		r := simtest.Explorer{Schema: schema}.Report(t, run, run)
		require.NotNil(t, r.Finding)
		require.Equal(t, report.LostUpdate, r.Finding.Kind, "%s", r)
		lines := map[string]string{}
		for _, step := range r.Finding.Steps {
			if command, _, _ := strings.Cut(step.SQL, " "); command == "SELECT" || command == "UPDATE" {
				lines[command] += step.Location + " "
			}
		}
		twice := func(line int) string { return strings.Repeat(fmt.Sprintf("callsite_test.go:%d ", line), 2) }
		require.Equal(t, map[string]string{"SELECT": twice(base + 3), "UPDATE": twice(base + 7)}, lines, "%s", r)
	}
}
