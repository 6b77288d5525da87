package main

import (
	"context"
	"fmt"
	"io"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/internal/connecterr"
	"github.com/anywriter/anywriter/internal/meshrecord"
)

// accept lets an overtaken server be elected again. It takes only one, because an operator must have checked each.
func (f meshFlags) accept(ctx context.Context, config cluster.Config, stdout, stderr io.Writer) error {
	if len(config.Nodes) != 1 {
		return badUsage(stderr, "mesh accept takes only the server whose rows you have checked, but the data source name has %d", len(config.Nodes))
	}
	ctx, cancel := context.WithTimeout(ctx, f.timeout)
	defer cancel()
	node := config.Nodes[0]
	conn, err := pgconn.ConnectConfig(ctx, &node.Conn.Config)
	if err != nil {
		return fmt.Errorf("%s: %w", node.Name, connecterr.CauseFirst(err))
	}
	defer conn.Close(ctx)
	for hasSwapped := false; ; hasSwapped = true { // an instance may change the record in between
		r, err := meshrecord.Read(ctx, conn)
		switch {
		case err != nil:
			return fmt.Errorf("%s: %w", node.Name, err)
		case r.Access != meshrecord.Writable:
			return fmt.Errorf("%s lacks the table %s, or this role may not change it; use the database and the role of mesh install", node.Name, meshrecord.Table)
		case r.Record.IsLater():
			return fmt.Errorf("%s has %s; upgrade the command", node.Name, r.Describe())
		case r.Record.Overtaken:
		case hasSwapped:
			printLine(stdout, "%s: accepted; %s", node.Name, r.Describe())
			return nil
		case r.Record.Run != r.Run || r.Record.Behind:
			return fmt.Errorf("nothing was changed: the record on %s doesn't say yet whether the server is overtaken; "+
				"let a program write while that server runs, and then look at anywriter status", node.Name)
		default:
			printLine(stdout, "%s: wasn't overtaken; %s", node.Name, r.Describe())
			return nil
		}
		swap := meshrecord.Swap{System: r.System, Old: r.Stored, Next: r.Record}
		swap.Next.Overtaken, swap.Next.Serial = false, r.Record.Serial+1
		if err := conn.Exec(ctx, swap.SQL()).Close(); err != nil {
			return fmt.Errorf("%s: %w", node.Name, err)
		}
	}
}
