package runner

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/anywriter/anywriter/simnode/explore/internal/record"
)

// Snapshot is the rows and sequence values of a database. Restoring it by SQL leaves the sessions of
// a service and their prepared statements valid. A Snapshot is immutable.
type Snapshot struct {
	tables map[string]tableCopy // by hook.Table.Name
	// setSequences has a call of setval for each sequence.
	setSequences string
}

// tableCopy is the rows of a table in COPY's text format.
type tableCopy struct {
	identifier string
	rows       []byte
}

const listRelations = `select n.nspname::text, c.relname::text, c.relkind = 'S'
from pg_class c join pg_namespace n on n.oid = c.relnamespace
where c.relkind in ('r', 'S') and ` + userSchemas

func takeSnapshot(ctx context.Context, conn *pgx.Conn) (*Snapshot, error) {
	type relation struct {
		Schema, Name string
		IsSequence   bool
	}
	list, _ := conn.Query(ctx, listRelations) // CollectRows returns the error
	relations, err := pgx.CollectRows(list, pgx.RowToStructByPos[relation])
	if err != nil {
		return nil, err
	}
	s := &Snapshot{tables: map[string]tableCopy{}}
	for _, r := range relations {
		identifier := pgx.Identifier{r.Schema, r.Name}.Sanitize()
		if r.IsSequence {
			var call string
			err = conn.QueryRow(ctx, "select format('select setval(%L, %s, %L);', $1::text, last_value, is_called) from "+identifier, identifier).Scan(&call)
			s.setSequences += call
		} else {
			var rows bytes.Buffer
			_, err = conn.PgConn().CopyTo(ctx, &rows, "copy "+identifier+" to stdout")
			s.tables[record.TableName(r.Schema, r.Name)] = tableCopy{identifier, rows.Bytes()}
		}
		if err != nil {
			return nil, fmt.Errorf("%s: %w", identifier, err)
		}
	}
	return s, nil
}

func (s *Snapshot) tableNames() []string { return slices.Sorted(maps.Keys(s.tables)) }

// restore resets the named tables and all sequences. After an error conn may be in a transaction.
func (s *Snapshot) restore(ctx context.Context, conn *pgx.Conn, names []string) error {
	var tables []tableCopy
	// The role replica turns triggers and foreign keys off.
	empty := "begin; set local session_replication_role = replica;"
	for _, name := range names {
		if t, ok := s.tables[name]; ok {
			tables, empty = append(tables, t), empty+"delete from only "+t.identifier+";"
		}
	}
	if _, err := conn.Exec(ctx, empty); err != nil {
		return err
	}
	for _, t := range tables {
		if len(t.rows) == 0 {
			continue
		}
		if _, err := conn.PgConn().CopyFrom(ctx, bytes.NewReader(t.rows), "copy "+t.identifier+" from stdin"); err != nil {
			return fmt.Errorf("%s: %w", t.identifier, err)
		}
	}
	_, err := conn.Exec(ctx, s.setSequences+"commit")
	return err
}
