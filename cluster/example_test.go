package cluster_test

import (
	"context"
	"fmt"
	"log"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/health"
	"github.com/anywriter/anywriter/simnode"
)

// A transaction without database/sql.
func ExampleCluster_RunTx() {
	ctx := context.Background()
	sim, err := simnode.Start(ctx, simnode.Config{Nodes: 3}) // in place of your cluster
	if err != nil {
		log.Fatal(err)
	}
	defer sim.Close()
	pool, err := cluster.New(ctx, sim.DSN())
	if err != nil {
		log.Fatal(err)
	}
	defer pool.Close()

	opts := &cluster.RunOptions{Isolation: pgx.RepeatableRead, MaxAttempts: 5}
	err = pool.RunTx(ctx, opts, func(ctx context.Context, tx pgx.Tx) error {
		if _, err := tx.Exec(ctx, "create table accounts (id int primary key, balance int)"); err != nil {
			return err
		}
		_, err := tx.Exec(ctx, "insert into accounts values ($1, $2)", 1, 100)
		return err
	})
	fmt.Println(err)
	// Output: <nil>
}

// The nodes of a running program are replaced: one is taken out, another comes in.
func ExampleCluster_SetNodes() {
	ctx := context.Background()
	sim, err := simnode.Start(ctx, simnode.Config{Nodes: 4}) // in place of your cluster
	if err != nil {
		log.Fatal(err)
	}
	defer sim.Close()
	list := func(a, b, c int) string {
		return fmt.Sprintf("postgres://postgres@%s,%s,%s/postgres?sslmode=disable",
			sim.Node(a).Addr(), sim.Node(b).Addr(), sim.Node(c).Addr())
	}
	cfg, err := cluster.ParseConfig(list(1, 2, 3))
	if err != nil {
		log.Fatal(err)
	}
	c, err := cluster.Open(ctx, cfg) // or driver.FromDB(db), if there is a *sql.DB
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()

	next, err := cluster.ParseConfig(list(2, 3, 4))
	if err != nil {
		log.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(ctx, time.Minute) // how long node 4 may need to be ready
	defer cancel()
	fmt.Println(c.SetNodes(ctx, next))
	fmt.Println(c.Stats().Nodes[2].Addr == sim.Node(4).Addr())
	// Output:
	// <nil>
	// true
}

func Example() {
	ctx := context.Background()
	pool, err := cluster.New(ctx, "postgres://app:secret@n1,n2,n3/bank")
	if err != nil {
		log.Fatal(err)
	}
	defer pool.Close()

	err = pool.RunTx(ctx, nil, func(ctx context.Context, tx pgx.Tx) error {
		_, err := tx.Exec(ctx, "update accounts set balance = balance - $1 where id = $2", 30, 1)
		return err
	})
	if err != nil {
		log.Printf("outcome %v: %v", cluster.OutcomeOf(err), err)
	}
}

// A listener runs until its context ends or the pool is closed.
func ExampleListener() {
	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	sim, err := simnode.Start(ctx, simnode.Config{})
	if err != nil {
		log.Fatal(err)
	}
	defer sim.Close()
	pool, err := cluster.New(ctx, sim.DSN())
	if err != nil {
		log.Fatal(err)
	}
	defer pool.Close()

	listener := &cluster.Listener{
		Channels: []string{"orders"},
		OnConnect: func(ctx context.Context) error {
			// A real program looks here for the orders that it may have missed.
			_, err := pool.Exec(ctx, "select pg_notify('orders', '42')")
			return err
		},
		OnNotification: func(_ context.Context, n *pgconn.Notification) error {
			fmt.Println(n.Channel, n.Payload)
			stop()
			return nil
		},
	}
	fmt.Println(listener.Listen(ctx, pool))
	// Output:
	// orders 42
	// context canceled
}

func ExampleCluster_Stats() {
	pool, err := cluster.New(context.Background(), "postgres://app:secret@n1,n2,n3/bank")
	if err != nil {
		log.Fatal(err)
	}
	defer pool.Close()

	for _, node := range pool.Stats().Nodes {
		if node.State == health.Down {
			log.Printf("%s is down: %v", node.Addr, node.Reason)
		}
	}
}
