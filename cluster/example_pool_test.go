package cluster_test

import (
	"context"
	"fmt"
	"log"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/simnode"
)

// DBTX, Queries and Author have the shape that sqlc generates for pgx/v5.
type DBTX interface {
	Exec(context.Context, string, ...any) (pgconn.CommandTag, error)
	Query(context.Context, string, ...any) (pgx.Rows, error)
	QueryRow(context.Context, string, ...any) pgx.Row
	CopyFrom(context.Context, pgx.Identifier, []string, pgx.CopyFromSource) (int64, error)
	SendBatch(context.Context, *pgx.Batch) pgx.BatchResults
}

type Queries struct{ db DBTX }

type Author struct {
	ID   int64
	Name string
}

func New(db DBTX) *Queries { return &Queries{db: db} }

func (q *Queries) WithTx(tx pgx.Tx) *Queries { return &Queries{db: tx} }

func (q *Queries) CreateAuthor(ctx context.Context, id int64, name string) (a Author, err error) {
	const createAuthor = "-- name: CreateAuthor :one\nINSERT INTO authors VALUES ($1, $2) RETURNING id, name\n"
	err = q.db.QueryRow(ctx, createAuthor, id, name).Scan(&a.ID, &a.Name)
	return a, err
}

// A cluster takes the place of a *pgxpool.Pool, here in code of sqlc's shape.
func ExampleNew() {
	ctx := context.Background()
	sim, err := simnode.Start(ctx, simnode.Config{Nodes: 1})
	if err != nil {
		log.Fatal(err)
	}
	defer sim.Close()
	dsn := sim.DSN() + "&acquire_timeout=1m"

	pool, err := cluster.New(ctx, dsn) // in place of pgxpool.New
	if err != nil {
		log.Fatal(err)
	}
	defer pool.Close()
	if _, err := pool.Exec(ctx, "create table authors (id bigint primary key, name text)"); err != nil {
		log.Fatal(err)
	}

	queries := New(pool)
	err = pool.RunTx(ctx, nil, func(ctx context.Context, tx pgx.Tx) error {
		_, err := queries.WithTx(tx).CreateAuthor(ctx, 1, "Ada")
		return err
	})
	if err != nil {
		log.Fatal(err)
	}

	rows, _ := pool.Query(ctx, "select id, name from authors where id = @id", pgx.NamedArgs{"id": 1})
	authors, err := pgx.CollectRows(rows, pgx.RowToStructByName[Author])
	fmt.Println(authors, err)
	// Output: [{1 Ada}] <nil>
}
