package doctor

import (
	"context"
	"errors"
	"slices"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/anywriter/anywriter/cmd/anywriter/internal/mesh/sequence"
	"github.com/anywriter/anywriter/cmd/anywriter/internal/replication"
	"github.com/anywriter/anywriter/cmd/anywriter/internal/status"
	"github.com/anywriter/anywriter/internal/sqlstate"
)

// sequences finds the sequences that would give out used IDs after the writes of a mesh have moved. That is a
// problem only if they can move without anywriter mesh handover.
func (e *examination) sequences(ctx context.Context, r status.Report) []Finding {
	members := r.Catalogs.Members()
	// PGD and pgactive have sequences of their own kinds, which no catalog of PostgreSQL shows.
	hasOwnSequences := func(c replication.Catalog) bool { return c.Server.Engine == "pgd" || c.Server.Engine == "pgactive" }
	if !e.isMesh(r) || len(members) < 2 || slices.ContainsFunc(members, hasOwnSequences) {
		return nil
	}
	sets, isExact, err := e.readSequences(ctx, members)
	if err != nil {
		return []Finding{warning("The servers' sequences couldn't be checked.", "Run the command again, with a longer --timeout.").quoting(err)}
	}
	var colliding, unknown []string
	scripts := make([][]string, len(members))
	for _, name := range sets[0].Names() {
		copies := copiesOf(name, sets)
		switch s := copies[0]; {
		case len(copies) < len(members), s.IsSnowflake, feedsOnly(s, members[0].LocalTables):
		case !sequence.Collide(copies) && !(isExact && e.raiseToUsedValues(ctx, members, copies)):
		case !isExact && s.Increment*s.Increment != 1: // it may have an offset that only RESTART has set
			unknown = append(unknown, name)
		default:
			colliding = append(colliding, name)
			for i, statement := range sequence.SeparateSQL(copies) {
				scripts[i] = append(scripts[i], statement)
			}
		}
	}
	var out []Finding
	if len(colliding) > 0 {
		out = append(out, e.collision(colliding, members, scripts))
	}
	if len(unknown) > 0 && e.movesWithoutHandover() != "" {
		out = append(out, warning("This role can't see whether these sequences have an offset on each server: "+replication.ListOf(unknown)+".",
			"Run the command with a role that has SELECT on them."))
	}
	return out
}

// readSequences returns a set for each member. isExact is false if the role may not select from all sequences.
func (e *examination) readSequences(ctx context.Context, members replication.Catalogs) (sets []sequence.Set, isExact bool, err error) {
	isExact = true
	for _, m := range members {
		query := func(ctx context.Context, sql string, value any) error {
			return e.observer.Query(ctx, m.Server.Addr, sql, value)
		}
		set, err := sequence.ReadDefinitions(ctx, query)
		if err != nil {
			return nil, false, err
		}
		err = set.ReadStates(ctx, query)
		if refusal, isRefused := errors.AsType[*pgconn.PgError](err); isRefused && refusal.Code == sqlstate.InsufficientPrivilege {
			isExact, err = false, set.EstimateStates(ctx, query)
		}
		if err != nil {
			return nil, false, err
		}
		sets = append(sets, set)
	}
	return sets, isExact, nil
}

// raiseToUsedValues looks for copies of a sequence that would give out values which their column already has, as on a
// server that was rebuilt. It raises Last of each such element of copies to the column's largest value, and reports
// whether it found any. It does nothing if only a handover moves the writes, because that advances the sequence.
func (e *examination) raiseToUsedValues(ctx context.Context, members replication.Catalogs, copies []sequence.Sequence) (found bool) {
	if e.movesWithoutHandover() == "" {
		return false
	}
	for i, s := range copies {
		for _, sql := range s.UsedAheadSQL() {
			var largest *int64
			if err := e.observer.Query(ctx, members[i].Server.Addr, sql, &largest); err == nil && largest != nil { // the role may not read the table
				copies[i].Last, found = max(copies[i].Last, *largest), true
			}
		}
	}
	return found
}

func copiesOf(name string, sets []sequence.Set) (copies []sequence.Sequence) {
	for _, set := range sets {
		if s, has := set[name]; has {
			copies = append(copies, s)
		}
	}
	return copies
}

// feedsOnly reports whether a sequence fills at least one column, and only columns of the given tables.
func feedsOnly(s sequence.Sequence, tables []string) bool {
	return len(s.Columns) > 0 && !slices.ContainsFunc(s.Columns, func(c sequence.Column) bool { return !slices.Contains(tables, c.Table) })
}

// movesWithoutHandover names the key with which several servers may get writes without an operator, or returns "".
func (e *examination) movesWithoutHandover() string {
	switch settings := e.config.Settings; {
	case settings.MaxWriters > 1:
		return "max_writers"
	case settings.FailoverDelay != 0:
		return "failover_delay"
	default:
		return ""
	}
}

// collision returns the finding for some sequences. scripts has the statements that separate them, for each member.
func (e *examination) collision(names []string, members replication.Catalogs, scripts [][]string) Finding {
	what := "These sequences give out the same values on several servers: " + replication.ListOf(names) + "."
	key := e.movesWithoutHandover()
	if key == "" {
		return Finding{Level: Note, What: what, Remedy: "Move the writes only with anywriter mesh handover, which advances them."}
	}
	f := problem(what+" With "+key+", inserts on another server fail with duplicate keys, or replace rows.",
		"Give each server its own range with these statements. IDs then no longer rise with time.")
	for i, m := range members {
		statements := []string{"SET default_transaction_read_only = off;"}
		if m.Server.Extension() == "spock" {
			statements = append(statements, "SET spock.enable_ddl_replication = off;")
		}
		f.Script = append(f.Script, replication.Script(m.Server.Addr, append(statements, scripts[i]...))...)
	}
	return f
}
