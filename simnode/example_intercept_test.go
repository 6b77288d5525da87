package simnode_test

import (
	"context"
	"fmt"
	"log"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/anywriter/anywriter/simnode"
	"github.com/anywriter/anywriter/simnode/hook"
)

// A set logs every statement, and lets each DELETE fail.
func ExampleSim_Intercept() {
	ctx := context.Background()
	sim, err := simnode.Start(ctx, simnode.Config{})
	if err != nil {
		log.Fatal(err)
	}
	defer sim.Close()
	conn, err := pgx.Connect(ctx, sim.DSN())
	if err != nil {
		log.Fatal(err)
	}
	defer conn.Close(ctx)

	undo := sim.Intercept(hook.Set{
		Before: func(_ context.Context, s hook.Statement) hook.Action {
			if strings.HasPrefix(s.SQL, "delete") {
				return hook.Action{Code: "40001"}
			}
			return hook.Action{}
		},
		After: func(s hook.Statement, r hook.Result) {
			fmt.Printf("%s: %s%s\n", s.SQL, r.Tag, r.Code)
		},
	})
	defer undo()

	_, _ = conn.Exec(ctx, "create table t (id int)")
	_, _ = conn.Exec(ctx, "insert into t values ($1)", 1)
	_, _ = conn.Exec(ctx, "delete from t")
	// Output:
	// create table t (id int): CREATE TABLE
	// insert into t values ($1): INSERT 0 1
	// delete from t: 40001
}
