package meshmigration

import (
	"database/sql"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/fstest"
	"time"

	"github.com/pressly/goose/v3"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"
	"gorm.io/driver/postgres"
	"gorm.io/gorm"
	"gorm.io/gorm/logger"

	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// repositoryRoot is the folder of the module that has the command.
const repositoryRoot = "../../../.."

// Order is the model after both migrations.
type Order struct {
	ID      int32
	ByGoose *string
	ByGorm  *string `gorm:"uniqueIndex"`
}

func migrateWithGoose(db *sql.DB) error {
	goose.SetLogger(goose.NopLogger())
	goose.SetBaseFS(fstest.MapFS{"migrations/1_column.sql": {Data: []byte("-- +goose Up\nalter table orders add by_goose text;\n")}})
	goose.SetTableName("local.goose_db_version")
	return goose.Up(db, "migrations")
}

func migrateWithGORM(db *sql.DB) error {
	g, err := gorm.Open(postgres.New(postgres.Config{Conn: db}), &gorm.Config{Logger: logger.Discard})
	if err != nil {
		return err
	}
	return g.AutoMigrate(&Order{})
}

// startMesh returns a writer and a read-only reserve, as a handover leaves them.
func startMesh(t *testing.T) (servers []*pgtest.Server) {
	found, _ := pgtest.Find()
	publish, subscribe := "create publication mesh for tables in schema public", "create subscription s%d connection '%s' publication mesh with (origin = none, copy_data = false)"
	for i := range 2 {
		var s *pgtest.Server
		if found.Major >= 16 {
			s = pgtest.Start(t, pgtest.Options{Settings: map[string]string{"wal_level": "logical", "wal_retrieve_retry_interval": "200ms"}})
		} else {
			s = pgtest.StartPglogical(t, pgtest.Options{})
			drivertest.Control(t, s, fmt.Sprintf("select pglogical.create_node('n%d', '%s')", i, s.DSN()))
			publish, subscribe = "select pglogical.replication_set_add_table('default', 'orders')", "select pglogical.create_subscription('s%d', '%s', synchronize_data => false, forward_origins => '{}')"
		}
		for _, statement := range []string{"create schema local", "create table orders (id serial primary key)", publish} {
			drivertest.Control(t, s, statement)
		}
		servers = append(servers, s)
	}
	for i, s := range servers {
		drivertest.Control(t, s, fmt.Sprintf(subscribe, i, servers[1-i].DSN()))
		drivertest.Replicated(t, servers[1-i], "select count(*) from pg_replication_slots where active and confirmed_flush_lsn is not null", "1")
	}
	require.NoError(t, servers[1].Set("default_transaction_read_only", "on"))
	drivertest.InstallMesh(t, servers)
	return servers
}

func TestMigrationAtStartUp(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	servers := startMesh(t)
	program := drivertest.OpenDSN(t, drivertest.Listed(servers, "engine=mesh"))
	var inserted atomic.Int64
	var load sync.WaitGroup
	var isDone atomic.Bool
	stop := func() { isDone.Store(true); load.Wait() }
	defer stop()
	load.Go(func() { // ends with stop
		for ticks := time.Tick(5 * time.Millisecond); !isDone.Load(); <-ticks {
			if _, err := program.Exec("insert into orders default values"); assert.NoError(t, err) {
				inserted.Add(1)
			}
		}
	})
	drivertest.Replicated(t, servers[1], "select count(*) > 0 from orders", "true")

	for _, migrate := range []func(*sql.DB) error{migrateWithGoose, migrateWithGORM, migrateWithGoose, migrateWithGORM} { // two starts
		for _, s := range slices.Backward(servers) {
			db, err := sql.Open("anywriter", s.DSN()+"&default_transaction_read_only=off")
			require.NoError(t, err)
			require.NoError(t, errors.Join(migrate(db), db.Close()), s.Addr())
		}
	}
	_, err := program.Exec("insert into orders (by_goose, by_gorm) values ('a', 'b')")
	require.NoError(t, err)
	check := exec.CommandContext(t.Context(), "go", "run", "-C", repositoryRoot, "./cmd/anywriter", "mesh", "check", drivertest.Listed(servers, "engine=mesh"))
	output, err := check.CombinedOutput()
	require.NoError(t, err, "%s", output)
	stop()
	for _, s := range servers {
		drivertest.Replicated(t, s, "select concat(count(*), max(by_goose), max(by_gorm)) from orders", fmt.Sprint(inserted.Load()+1, "ab"))
		assert.Equal(t, "2", drivertest.Control(t, s, "select count(*) from pg_indexes where tablename = 'orders'"))
	}
}
