package commitfence

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/anywriter/anywriter/cluster/internal/pgerr"
	"github.com/anywriter/anywriter/cluster/internal/topology"
	"github.com/anywriter/anywriter/internal/engine"
	"github.com/anywriter/anywriter/internal/fence"
	"github.com/anywriter/anywriter/internal/sqlstate"
)

// lookup runs a catalog query with text parameters. Every value in its rows is
// text; NULL is "".
func lookup(ctx context.Context, conn *pgconn.PgConn, sql string, args ...string) ([][]string, error) {
	values := make([][]byte, len(args))
	for i, a := range args {
		values[i] = []byte(a)
	}
	res := conn.ExecParams(ctx, sql, values, nil, nil, nil).Read()
	if res.Err != nil {
		return nil, res.Err
	}
	rows := make([][]string, len(res.Rows))
	for i, row := range res.Rows {
		for _, v := range row {
			rows[i] = append(rows[i], string(v))
		}
	}
	return rows, nil
}

// readTable reads a table's definition with one plain query per system catalog, because not
// every server that speaks PostgreSQL's protocol can join the catalogs.
//
// It sends one query for each catalog, because not every engine can join them.
func readTable(ctx context.Context, conn *pgconn.PgConn, profile *engine.Profile, t fence.Table) (fence.Relation, error) {
	var r fence.Relation
	schema, err := lookup(ctx, conn,
		"select oid, pg_catalog.pg_get_userbyid(nspowner) from pg_catalog.pg_namespace where nspname = $1", t.Schema)
	if err != nil || len(schema) == 0 {
		return r, err
	}
	class, err := lookup(ctx, conn, "select oid, relkind, relpersistence, relhasrules, relhastriggers, relrowsecurity, "+
		"pg_catalog.pg_get_userbyid(relowner) from pg_catalog.pg_class where relnamespace = $1 and relname = $2",
		schema[0][0], t.Name)
	if err != nil || len(class) == 0 {
		return r, err
	}
	row := class[0]
	r = fence.Relation{
		Found: true, Kind: row[1], Persistence: row[2],
		Rules: row[3] == "t", Triggers: row[4] == "t", RowSecurity: row[5] == "t",
	}
	r.Owner, err = readRole(ctx, conn, profile, row[6])
	if err != nil {
		return r, err
	}
	r.SchemaOwner, err = readRole(ctx, conn, profile, schema[0][1])
	if err != nil {
		return r, err
	}
	return r, readColumns(ctx, conn, &r, row[0])
}

// readRole finds out whether a role is trusted with the fence.
func readRole(ctx context.Context, conn *pgconn.PgConn, profile *engine.Profile, name string) (fence.Role, error) {
	// pg_database_owner is the owner of the schema public since PostgreSQL 14.
	role := fence.Role{Name: name, Trusted: name == "pg_database_owner" || name != "" && name == profile.Administrator}
	if role.Trusted {
		return role, nil
	}
	queries := []string{"select current_user::text = $1", "select rolsuper from pg_catalog.pg_roles where rolname = $1"}
	if !profile.PartialCatalog {
		queries = append(queries, "select true from pg_catalog.pg_database where datname = pg_catalog.current_database() "+
			"and pg_catalog.pg_get_userbyid(datdba) = $1")
	}
	for _, sql := range queries {
		rows, err := lookup(ctx, conn, sql, name)
		if err != nil {
			return role, err
		}
		if len(rows) == 1 && rows[0][0] == "t" {
			role.Trusted = true
			break
		}
	}
	return role, nil
}

// readColumns reads the columns of a relation, and whether id is a key.
func readColumns(ctx context.Context, conn *pgconn.PgConn, r *fence.Relation, oid string) error {
	columns, err := lookup(ctx, conn, "select attname, atttypid, attnotnull, atthasdef, attnum from pg_catalog.pg_attribute "+
		"where attrelid = $1 and attnum > 0 and not attisdropped", oid)
	if err != nil {
		return err
	}
	key := ""
	for _, c := range columns {
		typeOID, err := strconv.ParseUint(c[1], 10, 32)
		if err != nil {
			return fmt.Errorf("pg_attribute.atttypid is %q", c[1])
		}
		r.Columns = append(r.Columns, fence.Column{Name: c[0], TypeOID: uint32(typeOID), NotNull: c[2] == "t", Default: c[3] == "t"})
		if c[0] == "id" {
			key = c[4]
		}
	}
	unique, err := lookup(ctx, conn, "select indkey from pg_catalog.pg_index where indrelid = $1 and indisunique and indisvalid "+
		"and indimmediate and indnkeyatts = 1 and indpred is null and indexprs is null", oid)
	for _, u := range unique {
		// indkey also lists included columns, after the key.
		if attributes := strings.Fields(u[0]); len(attributes) > 0 && attributes[0] == key {
			r.UniqueOnID = true
		}
	}
	return err
}

// checkUnsubscribed returns an error if logical replication writes to the table. Another
// server then accepts keys independently, even if the driver has never connected to that
// server.
func checkUnsubscribed(ctx context.Context, n *topology.Node, conn *pgconn.PgConn, t fence.Table) error {
	if !n.Profile().HasPostgresCatalog() {
		return nil
	}
	rows, err := lookup(ctx, conn, "select true from pg_catalog.pg_subscription_rel where srrelid = $1::pg_catalog.regclass", t.String())
	if len(rows) > 0 {
		return errors.New("a subscription writes to it, so another server takes writes too and decides a unique key by itself")
	}
	return err
}

// checkReplicated returns an error if the engine keeps the table's rows on their own node. A role
// that may not read the engine's list has to do without this check.
func checkReplicated(ctx context.Context, conn *pgconn.PgConn, profile *engine.Profile, t fence.Table) error {
	if profile.LocalTable == "" {
		return nil
	}
	rows, err := lookup(ctx, conn, profile.LocalTable, t.Schema, t.Name)
	switch {
	case len(rows) > 0:
		return errors.New("it isn't replicated, so each node decides a unique key by itself")
	case pgerr.Code(err) == sqlstate.InsufficientPrivilege:
		return nil
	default:
		return err
	}
}
