package driver_test

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/drivertest"
	"github.com/anywriter/anywriter/internal/longtest"
	"github.com/anywriter/anywriter/internal/virtualtime"
	"github.com/anywriter/anywriter/simnode"
)

var writeErrors = flag.Bool("errors.write", false, "write testdata/errors.txt anew")

// provoked are errors that a program can get from the driver, each made by what leads
// to it. What is left behind is undone before the next one.
var provoked = []struct {
	name string
	make func(ctx context.Context, p *provoking) error
}{
	{"syntax error", func(ctx context.Context, p *provoking) error { return p.exec(ctx, "selct 1") }},
	{"duplicate key", func(ctx context.Context, p *provoking) error { return p.exec(ctx, "insert into t values (1, 1)") }},
	{"too few arguments", func(ctx context.Context, p *provoking) error { return p.exec(ctx, "select $1::int") }},
	{"argument of a wrong type", func(ctx context.Context, p *provoking) error { return p.exec(ctx, "select $1::int", struct{}{}) }},
	{"argument that panics", func(ctx context.Context, p *provoking) error { return p.exec(ctx, "select $1::int", panicking{}) }},
	{"COPY FROM STDIN", func(ctx context.Context, p *provoking) error { return p.exec(ctx, "copy t from stdin") }},
	{"unknown node", func(ctx context.Context, p *provoking) error {
		return p.exec(driver.WithNode(ctx, "n9:5432"), "select 1")
	}},
	{"deadline", func(ctx context.Context, p *provoking) error {
		ctx, cancel := context.WithTimeout(ctx, 100*time.Millisecond)
		defer cancel()
		return p.exec(ctx, "select pg_sleep(1)")
	}},
	{"statement after a failed one", func(ctx context.Context, p *provoking) error {
		return p.tx(ctx, func(tx *sql.Tx) error {
			_, _ = tx.ExecContext(ctx, "insert into t values (1, 1)")
			_, err := tx.ExecContext(ctx, "select 1")
			return err
		})
	}},
	{"commit after a failed statement", func(ctx context.Context, p *provoking) error {
		return p.tx(ctx, func(tx *sql.Tx) error {
			_, _ = tx.ExecContext(ctx, "insert into t values (1, 1)")
			return tx.Commit()
		})
	}},
	{"statement after WithCommit", func(ctx context.Context, p *provoking) error {
		return p.tx(ctx, func(tx *sql.Tx) error {
			_, _ = tx.ExecContext(driver.WithCommit(ctx), "update t set n = 1")
			_, err := tx.ExecContext(ctx, "select 1")
			return err
		})
	}},
	{"rollback after WithCommit", func(ctx context.Context, p *provoking) error {
		return p.tx(ctx, func(tx *sql.Tx) error {
			_, _ = tx.ExecContext(driver.WithCommit(ctx), "update t set n = 1")
			return tx.Rollback()
		})
	}},
	{"isolation level", func(ctx context.Context, p *provoking) error {
		_, err := p.db.BeginTx(ctx, &sql.TxOptions{Isolation: sql.LevelLinearizable})
		return err
	}},
	{"second transaction", func(ctx context.Context, p *provoking) error {
		return p.conn(ctx, func(conn *sql.Conn) error {
			tx, err := conn.BeginTx(ctx, nil)
			if err != nil {
				return err
			}
			defer func() { _ = tx.Rollback() }()
			_, err = conn.BeginTx(ctx, nil)
			return err
		})
	}},
	{"transaction in one by hand", func(ctx context.Context, p *provoking) error {
		return p.conn(ctx, func(conn *sql.Conn) error {
			_, _ = conn.ExecContext(ctx, "begin")
			_, err := conn.BeginTx(ctx, nil)
			return err
		})
	}},
	{"open rows", func(ctx context.Context, p *provoking) error {
		return p.conn(ctx, func(conn *sql.Conn) error {
			rows, err := conn.QueryContext(ctx, "select * from generate_series(1, 10000)")
			if err != nil {
				return err
			}
			defer func() { _ = rows.Close() }()
			_, err = conn.ExecContext(ctx, "select 1")
			return err
		})
	}},
	{"RunTx that gives up", func(ctx context.Context, p *provoking) error {
		return driver.RunTx(ctx, p.db, &driver.TxOptions{TxOptions: sql.TxOptions{Isolation: sql.LevelRepeatableRead}, MaxAttempts: 2}, p.conflict)
	}},
	{"RunTx that hides a conflict", func(ctx context.Context, p *provoking) error {
		return driver.RunTx(ctx, p.db, &driver.TxOptions{TxOptions: sql.TxOptions{Isolation: sql.LevelRepeatableRead}, MaxAttempts: 1}, func(ctx context.Context, tx *sql.Tx) error {
			_ = p.conflict(ctx, tx)
			return errors.New("no luck")
		})
	}},
	{"RunTx that rolls back", func(ctx context.Context, p *provoking) error {
		return driver.RunTx(ctx, p.db, nil, func(_ context.Context, tx *sql.Tx) error { return tx.Rollback() })
	}},
	{"RunTx that commits by text", func(ctx context.Context, p *provoking) error {
		return driver.RunTx(ctx, p.db, nil, func(ctx context.Context, tx *sql.Tx) error {
			_, err := tx.ExecContext(ctx, "commit")
			return err
		})
	}},
	{"key whose turn comes late", func(ctx context.Context, p *provoking) error {
		return p.tx(driver.WithKey(ctx, "k"), func(tx *sql.Tx) error {
			_, _ = tx.ExecContext(ctx, "select 1")
			ctx, cancel := context.WithTimeout(ctx, 100*time.Millisecond)
			defer cancel()
			return p.exec(driver.WithKey(ctx, "k"), "select 1")
		})
	}},
	{"write to a read-only node", func(ctx context.Context, p *provoking) error {
		defer p.sim.Node(1).SetReadOnly()()
		return p.exec(ctx, "update t set n = 2")
	}},
	{"node that dies under a write", func(ctx context.Context, p *provoking) error {
		if err := p.exec(ctx, "update t set n = 3"); err != nil { // the next one is sent at once
			return err
		}
		p.sim.Node(1).Freeze()
		time.AfterFunc(100*time.Millisecond, func() { p.sim.Node(1).Kill() })
		return p.exec(ctx, "update t set n = 3")
	}},
	{"no node", func(ctx context.Context, p *provoking) error {
		p.sim.Node(1).Kill()
		time.Sleep(5 * time.Second)
		return p.exec(ctx, "select 1")
	}},
	{"session that is lost", func(ctx context.Context, p *provoking) error {
		return p.conn(ctx, func(conn *sql.Conn) error {
			_, _ = conn.ExecContext(ctx, "set statement_timeout = 0")
			p.sim.Node(1).Kill()
			_, _ = conn.ExecContext(ctx, "select 1")
			_, err := conn.ExecContext(ctx, "select 1")
			return err
		})
	}},
	{"wrong database", func(ctx context.Context, p *provoking) error {
		return p.other(ctx, func(config *pgx.ConnConfig) { config.Database = "absent" })
	}},
	{"wrong database, and a node that isn't there", func(ctx context.Context, p *provoking) error {
		more, err := driver.ParseConfig("postgres://postgres@n2:5432/absent?sslmode=disable")
		if err != nil {
			return err
		}
		p.cfg.Nodes = append(more.Nodes, p.cfg.Nodes...)
		p.cfg.Nodes[1].Conn.Database = "absent"
		p.cfg.Settings.AcquireTimeoutSet = true // or the other node isn't waited for
		return p.other(ctx, func(*pgx.ConnConfig) {})
	}},
	{"new node that isn't there", func(ctx context.Context, p *provoking) error {
		c, err := driver.FromDB(p.db)
		if err != nil {
			return err
		}
		ctx, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		more, err := driver.ParseConfig("postgres://postgres@n2:5432/postgres?sslmode=disable")
		if err != nil {
			return err
		}
		p.cfg.Nodes = append(p.cfg.Nodes, more.Nodes...)
		return c.SetNodes(ctx, p.cfg)
	}},
	{"new node that refuses the client", func(ctx context.Context, p *provoking) error {
		c, err := driver.FromDB(p.db)
		if err != nil {
			return err
		}
		p.cfg.Nodes[0].Conn.Database = "absent"
		return c.SetNodes(ctx, p.cfg)
	}},
	{"fence without its table", func(ctx context.Context, p *provoking) error {
		p.cfg.Settings.CommitFence = "table"
		return p.other(ctx, func(*pgx.ConnConfig) {})
	}},
	{"DB that is closed", func(ctx context.Context, p *provoking) error {
		c, err := driver.FromDB(p.db)
		if err != nil {
			return err
		}
		_ = p.db.Close()
		return c.NewSession().Ping(ctx)
	}},
	{"hook that fails", func(ctx context.Context, p *provoking) error {
		p.cfg.BeforeConnect = func(context.Context, *pgx.ConnConfig) error { return errors.New("the vault is sealed") }
		db := sql.OpenDB(driver.NewConnector(p.cfg))
		defer func() { _ = db.Close() }()
		return db.PingContext(ctx)
	}},
}

// provoking is a simulated node and a DB on it, for one error.
type provoking struct {
	sim *simnode.Sim
	cfg driver.Config
	db  *sql.DB
}

func newProvoking(t *testing.T) *provoking {
	t.Helper()
	longtest.CheckClock(t)
	p := &provoking{sim: drivertest.StartSim(t, simnode.Config{Nodes: 1, InMemory: true, Latency: 100 * time.Microsecond})}
	var err error
	p.cfg, err = driver.ParseConfig(p.sim.DSN())
	require.NoError(t, err)
	p.cfg.DialFunc, p.cfg.Seed = p.sim.Dial, 1
	p.db = sql.OpenDB(driver.NewConnector(p.cfg))
	require.NoError(t, p.exec(t.Context(), "create table t (id int primary key, n int); insert into t values (1, 0)"))
	return p
}

func (p *provoking) exec(ctx context.Context, text string, args ...any) error {
	_, err := p.db.ExecContext(ctx, text, args...)
	return err
}

// other connects to the same node in another way.
func (p *provoking) other(ctx context.Context, change func(*pgx.ConnConfig)) error {
	change(p.cfg.Nodes[0].Conn)
	db := sql.OpenDB(driver.NewConnector(p.cfg))
	defer func() { _ = db.Close() }()
	return db.PingContext(ctx)
}

func (p *provoking) tx(ctx context.Context, f func(*sql.Tx) error) error {
	tx, err := p.db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer func() { _ = tx.Rollback() }()
	return f(tx)
}

func (p *provoking) conn(ctx context.Context, f func(*sql.Conn) error) error {
	conn, err := p.db.Conn(ctx)
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }()
	return f(conn)
}

// conflict runs a transaction that another one has overtaken.
func (p *provoking) conflict(ctx context.Context, tx *sql.Tx) error {
	var n int
	if err := tx.QueryRowContext(ctx, "select n from t").Scan(&n); err != nil {
		return err
	}
	if err := p.exec(context.WithoutCancel(ctx), "update t set n = n + 1"); err != nil {
		return err
	}
	_, err := tx.ExecContext(ctx, "update t set n = 0")
	return err
}

// TestCodeInJSON looks for the server's code as libraries do that don't know the type of
// an error, GORM for example. A log still shows the text.
func TestCodeInJSON(t *testing.T) {
	t.Parallel()
	virtualtime.Test(t, func(t *testing.T) {
		p := newProvoking(t)
		defer func() { require.NoError(t, p.db.Close()) }()
		err := p.exec(t.Context(), "insert into t values (1, 1)")
		text, failed := json.Marshal(err)
		require.NoError(t, failed)
		var said struct{ Code, Severity, Message, Outcome string }
		require.NoError(t, json.Unmarshal(text, &said))
		require.Equal(t, "23505 ERROR DefinitelyAborted", said.Code+" "+said.Severity+" "+said.Outcome)
		require.Contains(t, said.Message, "duplicate key")

		var log strings.Builder
		slog.New(slog.NewJSONHandler(&log, nil)).Info("x", "err", err, "outcome", driver.OutcomeOf(err))
		require.Contains(t, log.String(), `"err":"ERROR: duplicate key`)
		require.Contains(t, log.String(), `"outcome":"DefinitelyAborted"`)
	})
}

// varying are the parts of a text that aren't the same each time.
var varying = regexp.MustCompile(`\d+(\.\d+)?(µs|ms|s)\b`)

// TestErrorTexts provokes errors and compares their texts with testdata/errors.txt,
// which is there to be read as a user reads it. After a change write it anew:
//
//	go test ./driver -run TestErrorTexts -errors.write
func TestErrorTexts(t *testing.T) {
	var got strings.Builder
	for _, c := range provoked {
		virtualtime.Test(t, func(t *testing.T) {
			p := newProvoking(t)
			defer func() { require.NoError(t, p.db.Close()) }()
			err := c.make(t.Context(), p)
			require.Error(t, err, c.name)
			text := strings.ReplaceAll(err.Error(), p.sim.Node(1).Addr(), "n1:5432")
			require.LessOrEqual(t, strings.Count(text, "anywriter: "), 1, text)
			require.NotRegexp(t, `^(anywriter: )?node `, text)
			fmt.Fprintf(&got, "%s:\n    %s\n", c.name, strings.ReplaceAll(varying.ReplaceAllString(text, "N$2"), "\n", "\n    "))
		})
	}
	if *writeErrors {
		require.NoError(t, os.WriteFile("testdata/errors.txt", []byte(got.String()), 0o644))
	}
	want, err := os.ReadFile("testdata/errors.txt")
	require.NoError(t, err)
	require.Equal(t, string(want), got.String())
}
