package main

import (
	"context"
	"fmt"
	"sync/atomic"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgtype"

	"github.com/anywriter/anywriter/simnode/explore"
)

// invariant is a query of --invariant. It holds unless it returns a row other than true, so it may
// state a condition, or select the rows that break it.
type invariant struct {
	sql   string
	valid atomic.Bool // valid is set once the invariant has run
}

// allHold returns an explore.Config.Invariant that checks the queries.
func allHold(queries []string) func(context.Context, string) error {
	var all []*invariant
	for _, sql := range queries {
		all = append(all, &invariant{sql: sql})
	}
	return func(ctx context.Context, url string) error {
		conn, err := pgconn.Connect(ctx, url)
		if err != nil {
			return explore.Abort(fmt.Errorf("--invariant: %w", err))
		}
		defer func() { _ = conn.Close(ctx) }()
		for _, i := range all {
			if err := i.check(ctx, conn); err != nil {
				return err
			}
		}
		return nil
	}
}

func (i *invariant) check(ctx context.Context, conn *pgconn.PgConn) error {
	result := conn.ExecParams(ctx, i.sql, nil, nil, nil, nil)
	broken := ""
	for broken == "" && result.NextRow() {
		broken = breach(result.FieldDescriptions(), result.Values())
	}
	switch tag, err := result.Close(); {
	case err != nil && i.valid.Load():
		return fmt.Errorf("%q fails: %w", i.sql, err)
	case err != nil: // a mistake in the query, not in the program
		return explore.Abort(fmt.Errorf("--invariant %q: %w", i.sql, err))
	case !tag.Select():
		return explore.Abort(fmt.Errorf("--invariant %q isn't a query", i.sql))
	}
	i.valid.Store(true)
	if broken != "" {
		return fmt.Errorf("%q returns %s", i.sql, broken)
	}
	return nil
}

// breach describes a row of an invariant, or returns "" if all its values are true.
func breach(columns []pgconn.FieldDescription, row [][]byte) string {
	holds, text := len(row) > 0, "the row"
	for i, value := range row {
		isBool, shown := columns[i].DataTypeOID == pgtype.BoolOID, string(value)
		holds = holds && isBool && shown == "t"
		switch {
		case value == nil:
			shown = "NULL"
		case isBool:
			shown = fmt.Sprint(shown == "t")
		}
		if isBool && len(row) == 1 {
			text = shown
		} else {
			text += fmt.Sprintf(" %s=%.200s", columns[i].Name, shown)
		}
	}
	if holds {
		return ""
	}
	return text
}
