package pgxpool_test

import (
	"context"
	"fmt"
	"log"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/anywriter/anywriter/cluster/pgxpool"
	"github.com/anywriter/anywriter/simnode"
)

// A program for pgx's pool only changes its import, and lists all nodes.
func Example() {
	ctx := context.Background()
	sim, err := simnode.Start(ctx, simnode.Config{Nodes: 3}) // in place of your cluster
	if err != nil {
		log.Fatal(err)
	}
	defer sim.Close()
	dsn := sim.DSN()

	pool, err := pgxpool.New(ctx, dsn) // such as postgres://app:secret@n1,n2,n3/bank
	if err != nil {
		log.Fatal(err)
	}
	defer pool.Close()

	var sum int
	if err := pool.QueryRow(ctx, "select $1::int + 2", 40).Scan(&sum); err != nil {
		log.Fatal(err)
	}
	fmt.Println(sum)
	// Output: 42
}

// The sizes and the hooks of a Config apply to each node.
func ExampleConfig() {
	ctx := context.Background()
	sim, err := simnode.Start(ctx, simnode.Config{Nodes: 3}) // in place of your cluster
	if err != nil {
		log.Fatal(err)
	}
	defer sim.Close()

	config, err := pgxpool.ParseConfig(sim.DSN())
	if err != nil {
		log.Fatal(err)
	}
	config.MaxConns = 4
	config.MaxConnLifetime = 5 * time.Minute
	config.AfterConnect = func(ctx context.Context, conn *pgx.Conn) error {
		_, err := conn.Exec(ctx, "set time zone 'Europe/Vienna'")
		return err
	}
	pool, err := pgxpool.NewWithConfig(ctx, config)
	if err != nil {
		log.Fatal(err)
	}
	defer pool.Close()

	var zone string
	if err := pool.QueryRow(ctx, "show timezone").Scan(&zone); err != nil {
		log.Fatal(err)
	}
	fmt.Println(zone)
	fmt.Println(pool.Stat().MaxConns(), "connections at most, on three nodes")
	// Output:
	// Europe/Vienna
	// 12 connections at most, on three nodes
}

// RunTx takes the place of pgx.BeginFunc, and runs the transaction again after a conflict.
func ExamplePool_RunTx() {
	ctx := context.Background()
	sim, err := simnode.Start(ctx, simnode.Config{Nodes: 3}) // in place of your cluster
	if err != nil {
		log.Fatal(err)
	}
	defer sim.Close()
	pool, err := pgxpool.New(ctx, sim.DSN())
	if err != nil {
		log.Fatal(err)
	}
	defer pool.Close()
	if _, err := pool.Exec(ctx, "create table accounts as select 1 as id, 100 as balance"); err != nil {
		log.Fatal(err)
	}

	if _, err := sim.RejectCommits(1); err != nil { // the next commit fails with 40001
		log.Fatal(err)
	}
	attempts := 0
	opts := &pgxpool.RunOptions{Isolation: pgx.RepeatableRead}
	err = pool.RunTx(ctx, opts, func(ctx context.Context, tx pgx.Tx) error {
		attempts++
		_, err := tx.Exec(ctx, "update accounts set balance = balance - $1 where id = $2", 30, 1)
		return err
	})
	if err != nil {
		log.Fatal(err)
	}

	var balance int
	if err := pool.QueryRow(ctx, "select balance from accounts where id = 1").Scan(&balance); err != nil {
		log.Fatal(err)
	}
	fmt.Println(attempts, "attempts have left a balance of", balance)
	// Output: 2 attempts have left a balance of 70
}
