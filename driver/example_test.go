package driver_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log"
	"net"
	"strings"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	_ "github.com/jackc/pgx/v5/stdlib"

	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/simnode"
)

// A handle for a whole cluster: every statement goes to the node that is best for
// it now.
func Example() {
	ctx := context.Background()
	sim, err := simnode.Start(ctx, simnode.Config{Nodes: 3}) // in place of your cluster
	if err != nil {
		log.Fatal(err)
	}
	defer sim.Close()

	db, err := sql.Open("anywriter", sim.DSN()) // postgres://app:secret@n1:5432,n2:5432,n3:5432/bank
	if err != nil {
		log.Fatal(err)
	}
	defer db.Close()
	if _, err := db.ExecContext(ctx, "create table events (id int primary key, what text)"); err != nil {
		log.Fatal(err)
	}
	if _, err := db.ExecContext(ctx, "insert into events (id, what) values ($1, $2)", 1, "opened"); err != nil {
		log.Fatal(err)
	}
	var what string
	if err := db.QueryRowContext(ctx, "select what from events where id = $1", 1).Scan(&what); err != nil {
		log.Fatal(err)
	}
	fmt.Println(what)
	// Output: opened
}

// A configuration can be changed in code before the cluster is opened.
func ExampleNewConnector() {
	cfg, err := driver.ParseConfig("postgres://app:secret@n1:5432,n2:5432,n3:5432/bank?max_conns_per_node=8")
	if err != nil {
		log.Fatal(err)
	}
	cfg.Settings.MaxConnsPerNode = 16          // overrides the key
	db := sql.OpenDB(driver.NewConnector(cfg)) // dials nothing yet
	defer db.Close()
	fmt.Println(cfg.Settings.MaxConnsPerNode)
	// Output: 16
}

// A configuration shows its nodes and never its secrets; so do the errors.
func ExampleParseConfig() {
	cfg, err := driver.ParseConfig("postgres://app:secret@n1:5432,n2:5432/bank?balancer=round_robin")
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(cfg)
	fmt.Println(cfg.Settings.Balancer, cfg.Settings.AcquireTimeout) // zero is an unset key
	_, err = driver.ParseConfig("postgres://app:secret@n1:5432/bank?min_idle=many")
	fmt.Println(err)
	// Output:
	// anywriter configuration of n1:5432, n2:5432
	// round_robin 0s
	// dsn: the value of min_idle must be a whole number from 0 to 10000
}

// The cluster behind a *sql.DB has statistics.
func ExampleFromDB() {
	ctx := context.Background()
	_, db, stop := openBank(ctx)
	defer stop()

	c, err := driver.FromDB(db)
	if err != nil {
		log.Fatal(err)
	}
	var picks int64
	for _, n := range c.Stats().Nodes {
		picks += n.Picks
		fmt.Println(n.Engine, n.State)
	}
	fmt.Println(picks > 0, c.Leases())
	// Output:
	// simnode Up
	// simnode Up
	// simnode Up
	// true 0
}

// A password that changes while the program runs: the hook is asked for each
// connection, and once more if the server refuses what it said.
func ExampleRefusedCredential() {
	ctx := context.Background()
	sim, err := simnode.Start(ctx, simnode.Config{Nodes: 1, Roles: map[string]string{"postgres": "new"}})
	if err != nil {
		log.Fatal(err)
	}
	defer sim.Close()
	cfg, err := driver.ParseConfig(sim.DSN())
	if err != nil {
		log.Fatal(err)
	}
	var password atomic.Value
	password.Store("old")
	cfg.BeforeConnect = func(ctx context.Context, c *pgx.ConnConfig) error {
		if driver.RefusedCredential(ctx) != nil {
			password.Store("new") // from where passwords come from
		}
		c.Password = password.Load().(string)
		return nil
	}
	db := sql.OpenDB(driver.NewConnector(cfg))
	defer db.Close()
	fmt.Println(db.PingContext(ctx))
	// Output: <nil>
}

// What pgx can do and database/sql can't is done on the server connection of a
// checkout.
func ExamplePgxConn() {
	ctx := context.Background()
	_, db, stop := openBank(ctx)
	defer stop()

	conn, err := db.Conn(ctx)
	if err != nil {
		log.Fatal(err)
	}
	defer conn.Close()
	err = conn.Raw(func(dc any) error {
		pc, err := dc.(driver.PgxConn).PgxConn(ctx)
		if err != nil {
			return err
		}
		batch := &pgx.Batch{}
		for id := range 2 {
			batch.Queue("select balance from accounts where id = $1", id+1).QueryRow(func(row pgx.Row) error {
				var balance int
				if err := row.Scan(&balance); err != nil {
					return err
				}
				fmt.Println(balance)
				return nil
			})
		}
		return pc.SendBatch(ctx, batch).Close()
	})
	if err != nil {
		log.Fatal(err)
	}
	// Output:
	// 100
	// 100
}

// openBank starts a simulated cluster of three nodes, in place of yours, with two
// accounts of 100 each.
func openBank(ctx context.Context) (sim *simnode.Sim, db *sql.DB, stop func()) {
	sim, err := simnode.Start(ctx, simnode.Config{Nodes: 3})
	if err != nil {
		log.Fatal(err)
	}
	// Longer than by default: here the servers share two busy cores with their client.
	if db, err = sql.Open("anywriter", sim.DSN()+"&acquire_timeout=20s"); err != nil {
		log.Fatal(err)
	}
	for _, statement := range []string{
		"create table accounts (id int primary key, balance int not null)",
		"insert into accounts values (1, 100), (2, 100)",
	} {
		if _, err := db.ExecContext(ctx, statement); err != nil {
			log.Fatal(err)
		}
	}
	return sim, db, func() {
		if err := errors.Join(db.Close(), sim.Close()); err != nil {
			log.Fatal(err)
		}
	}
}

// balanceOf reads an account.
func balanceOf(ctx context.Context, db *sql.DB, id int) (balance int) {
	if err := db.QueryRowContext(ctx, "select balance from accounts where id = $1", id).Scan(&balance); err != nil {
		log.Fatal(err)
	}
	return balance
}

// The outcome of an error tells whether the transaction may have been committed.
func ExampleRunTx_transaction() {
	ctx := context.Background()
	db, err := sql.Open("anywriter", "postgres://app:secret@n1,n2,n3/bank")
	if err != nil {
		log.Fatal(err)
	}
	defer db.Close()

	err = driver.RunTx(ctx, db, nil, func(ctx context.Context, tx *sql.Tx) error {
		_, err := tx.ExecContext(ctx, "update accounts set balance = balance - $1 where id = $2", 30, 1)
		return err
	})
	if err != nil {
		log.Printf("outcome %v: %v", driver.OutcomeOf(err), err)
	}
}

// An IAM token of Amazon RDS is made for one endpoint and one user, and admits new
// connections for 15 minutes. So each connection gets a token of its own.
func ExampleNewConnector_iamToken() {
	sim, stop := startSimulator()
	defer stop()
	// In a program, auth is github.com/aws/aws-sdk-go-v2/feature/rds/auth.
	const region, credentials = "eu-west-1", "an aws.CredentialsProvider"
	auth := struct {
		BuildAuthToken func(ctx context.Context, endpoint, region, user string, credentials any) (string, error)
	}{func(_ context.Context, endpoint, _, _ string, _ any) (string, error) {
		if !strings.Contains(sim.DSN(), endpoint) {
			return "", fmt.Errorf("%s is no endpoint of the cluster", endpoint)
		}
		return "token", nil
	}}

	cfg, err := driver.ParseConfig(sim.DSN())
	if err != nil {
		log.Fatal(err)
	}
	cfg.BeforeConnect = func(ctx context.Context, c *pgx.ConnConfig) (err error) {
		endpoint := net.JoinHostPort(c.Host, fmt.Sprint(c.Port))
		c.Password, err = auth.BuildAuthToken(ctx, endpoint, region, c.User, credentials)
		return err
	}
	db := sql.OpenDB(driver.NewConnector(cfg))
	defer db.Close()

	fmt.Println(db.Ping())
	// Output: <nil>
}

// A worker ships orders as soon as "notify orders" announces them.
func ExampleListener() {
	ctx := context.Background()
	db, err := sql.Open("anywriter", "postgres://app:secret@n1,n2,n3/shop")
	if err != nil {
		log.Fatal(err)
	}
	defer db.Close()
	shipOpenOrders := func(ctx context.Context) error {
		_, err := db.ExecContext(ctx, "update orders set shipped = true where not shipped")
		return err
	}

	listener := &driver.Listener{
		Channels:  []string{"orders"},
		OnConnect: shipOpenOrders, // notifications are lost while there is no connection
		OnNotification: func(ctx context.Context, n *pgconn.Notification) error {
			log.Printf("order %s is new", n.Payload)
			return shipOpenOrders(ctx)
		},
	}
	err = listener.Listen(ctx, db) // returns when ctx ends or db is closed
	log.Print(err)
}

// Examples for pages of the documentation. They name servers that don't exist, so they
// are compiled and not run.

// Open a cluster and write to it.
func Example_open() {
	ctx := context.Background()

	db, err := sql.Open("anywriter", "postgres://app:secret@n1:5432,n2:5432,n3:5432/bank")
	if err != nil {
		log.Fatal(err)
	}
	defer db.Close()
	if _, err := db.ExecContext(ctx, "insert into events (id, what) values ($1, $2)", 1, "opened"); err != nil {
		log.Fatal(err)
	}
}

// The nodes of an open DB are replaced while it is used.
func ExampleFromDB_setNodes() {
	ctx := context.Background()
	db, err := sql.Open("anywriter", "postgres://app:secret@n1:5432,n2:5432,n3:5432/bank")
	if err != nil {
		log.Fatal(err)
	}

	c, err := driver.FromDB(db)
	if err != nil {
		log.Fatal(err)
	}
	next, err := driver.ParseConfig("postgres://app:secret@n2:5432,n3:5432,n4:5432/bank")
	if err != nil {
		log.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	err = c.SetNodes(ctx, next)
	if err != nil {
		log.Fatal(err)
	}
}

// Transactions that change the same row run one after the other.
func ExampleRunTx_hotKey() {
	ctx, amount := context.Background(), 10
	db, err := sql.Open("anywriter", "postgres://app:secret@n1:5432,n2:5432,n3:5432/bank")
	if err != nil {
		log.Fatal(err)
	}

	err = driver.RunTx(ctx, db, &driver.TxOptions{Key: "account/42"}, func(ctx context.Context, tx *sql.Tx) error {
		var balance int
		if err := tx.QueryRowContext(ctx, "select balance from accounts where id = 42").Scan(&balance); err != nil {
			return err
		}
		_, err := tx.ExecContext(driver.WithCommit(ctx), "update accounts set balance = $1 where id = 42", balance-amount)
		return err
	})
	if err != nil {
		log.Fatal(err)
	}
}

// A transaction that the application may refuse.
func ExampleRunTx_withdraw() {
	ctx, from, amount := context.Background(), 1, 10
	errInsufficientFunds := errors.New("insufficient funds")
	db, err := sql.Open("anywriter", "postgres://app:secret@n1:5432,n2:5432,n3:5432/bank")
	if err != nil {
		log.Fatal(err)
	}

	err = driver.RunTx(ctx, db, &driver.TxOptions{
		Isolation:      sql.LevelSerializable,
		AttemptTimeout: 2 * time.Second,
	}, func(ctx context.Context, tx *sql.Tx) error {
		var balance int
		if err := tx.QueryRowContext(ctx, "select balance from accounts where id = $1", from).Scan(&balance); err != nil {
			return err
		}
		if balance < amount {
			return errInsufficientFunds // rolls back; RunTx returns it as it is
		}
		_, err := tx.ExecContext(ctx, "update accounts set balance = $1 where id = $2", balance-amount, from)
		return err
	})
	if err != nil {
		log.Fatal(err)
	}
}

// From pgx's stdlib to this driver.
func Example_fromPgx() {
	db, err := sql.Open("pgx", "postgres://app@n1:5432/bank")              // before
	db, err = sql.Open("anywriter", "postgres://app@n1:5432,n2:5432/bank") // after
	if err != nil {
		log.Fatal(err)
	}
	defer db.Close()
}

// The server connections follow the settings of the DB.
func Example_poolSizes() {
	db, err := sql.Open("anywriter", "postgres://app:secret@n1,n2,n3/bank")
	if err != nil {
		log.Fatal(err)
	}
	defer db.Close()
	db.SetMaxOpenConns(50)
	db.SetMaxIdleConns(10)
	db.SetConnMaxLifetime(5 * time.Minute)
}

// Behind a pooler in transaction mode a setting belongs to the transaction that needs it.
func ExampleRunTx_pooler() {
	ctx := context.Background()

	db, err := sql.Open("anywriter", "postgres://app:secret@bouncer1:6432,bouncer2:6432/bank")
	if err != nil {
		log.Fatal(err)
	}
	err = driver.RunTx(ctx, db, nil, func(ctx context.Context, tx *sql.Tx) error {
		if _, err := tx.ExecContext(ctx, "set local statement_timeout = '5s'"); err != nil {
			return err
		}
		_, err := tx.ExecContext(ctx, "delete from events where created < now() - interval '1 year'")
		return err
	})
	if err != nil {
		log.Fatal(err)
	}
}

// A program with a DB for each tenant keeps no connection for the tenants that do nothing.
func Example_unusedPool() {
	db, err := sql.Open("anywriter", "postgres://app:secret@n1,n2,n3/tenant42")
	if err != nil {
		log.Fatal(err)
	}
	defer db.Close()
	db.SetMaxIdleConns(0)
}

// Every statement of the DB runs with the role that the hook sets.
func ExampleNewConnector_loginHook() {
	cfg, err := driver.ParseConfig("postgres://app:secret@n1,n2,n3/bank")
	if err != nil {
		log.Fatal(err)
	}
	cfg.AfterConnect = func(ctx context.Context, conn *pgx.Conn) error {
		_, err := conn.Exec(ctx, "set role reporting")
		return err
	}
	db := sql.OpenDB(driver.NewConnector(cfg))
	defer db.Close()
}
