package apps_test

import (
	"context"
	"testing"

	"github.com/georgysavva/scany/v2/pgxscan"
	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	pgxpool "github.com/anywriter/anywriter/cluster"
)

// A program written for pgxpool and scany, with another import.
func TestScany(t *testing.T) {
	type book struct {
		ID       int
		SubTitle *string
		Tags     []string
	}
	ctx := context.Background()
	pool, err := pgxpool.New(ctx, start(t)+"&acquire_timeout=1m")
	require.NoError(t, err)
	defer pool.Close()
	_, err = pool.Exec(ctx, "create table books (id serial primary key, sub_title text, tags text[])")
	require.NoError(t, err)

	var one book
	require.True(t, pgxscan.NotFound(pgxscan.Get(ctx, pool, &one, "select * from books")))
	require.NoError(t, pgx.BeginFunc(ctx, pool, func(tx pgx.Tx) error {
		return pgxscan.Get(ctx, tx, &one, "insert into books (tags) values ($1) returning *", []string{"a", "b"})
	}))
	require.Equal(t, book{ID: 1, Tags: []string{"a", "b"}}, one)
	var all []book
	require.NoError(t, pool.AcquireFunc(ctx, func(conn *pgxpool.Conn) error {
		return pgxscan.Select(ctx, conn, &all, "select * from books")
	}))
	require.Equal(t, []book{one}, all)
	require.ErrorContains(t, pgxscan.Select(ctx, pool, &all, "select 1 as pages"), "pages")
	require.Zero(t, pool.Stat().AcquiredConns())
}
