package verify

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/cmd/anywriter/internal/replication"
	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/sqltest/workload"
)

// keptSchema is for logical replication, which copies no DDL. Its tables must be added to the user's
// publications and subscriptions, which a run never changes. So an administrator creates the schema
// once, and each run only writes and deletes rows there.
const keptSchema = replication.VerifySchema

// claimID is the marker that keeps a second run out of keptSchema. Other markers are positive.
const claimID = -1

// isProvider reports whether a server sends its changes to another listed one.
func isProvider(all replication.Catalogs, c replication.Catalog) bool {
	byExtension := c.Server.Extension() != "" && len(c.Slots) > 0 && len(all) > 1
	return byExtension || len(all.PublicationsInUse(c)) > 0
}

// mayCopyDDL reports whether a server has more than plain subscriptions or pglogical. Otherwise a schema
// of the run's own would be in vain, and with pglogical an ordinary role couldn't even drop it.
func mayCopyDDL(c replication.Catalog) bool {
	return c.HasEventTrigger || !slices.Contains([]string{"postgres", "aurora", "pglogical"}, c.Server.Engine)
}

// keptTables returns the tables of keptSchema, each before those that refer to it.
func (v *verifier) keptTables() []workload.Table {
	tables := []workload.Table{markersIn(keptSchema), childrenIn(keptSchema)}
	for _, w := range v.load.workloads {
		for _, t := range w.Tables() {
			_, name, _ := strings.Cut(t.Name, ".")
			tables = append(tables, workload.Table{Name: keptSchema + "." + name, Columns: t.Columns})
		}
	}
	return tables
}

// countRows returns the number of rows in keptSchema on a node.
func (v *verifier) countRows(ctx context.Context, node string) (rows int64, err error) {
	var counts []string
	for _, t := range v.keptTables() {
		counts = append(counts, "(select count(*) from "+t.Name+")")
	}
	err = v.onNode(ctx, node, func(ctx context.Context) error {
		return v.control.QueryRowContext(ctx, "select "+strings.Join(counts, " + ")).Scan(&rows)
	})
	return rows, err
}

// deleteRows returns the statements that empty keptSchema.
func (v *verifier) deleteRows() (statements []string) {
	for _, t := range slices.Backward(v.keptTables()) {
		statements = append(statements, "delete from "+t.Name)
	}
	return statements
}

// hasKeptSchema reports whether keptSchema has its tables on all nodes. A row for a missing table, or
// a key that a server has already, would stop a subscription. So it fails unless all tables are empty.
func (v *verifier) hasKeptSchema(ctx context.Context) (bool, error) {
	nodes := v.cluster.Stats().Nodes
	if i := slices.IndexFunc(nodes, func(n cluster.NodeStats) bool { return !inUse(n) && n.SameAs == "" }); i >= 0 {
		return false, fmt.Errorf("with logical replication, all nodes must answer at the start, and %s doesn't", nodes[i].Addr)
	}
	live, _ := v.liveNodes()
	for _, node := range live {
		switch rows, err := v.countRows(ctx, node); {
		case isUndefined(err):
			return false, nil
		case err != nil:
			return false, fmt.Errorf("looking for the schema %s on %s: %w", keptSchema, node, err)
		case rows > 0:
			return false, v.errOtherRun(node)
		}
	}
	return true, nil
}

func (v *verifier) errOtherRun(node string) error {
	return fmt.Errorf("%s has rows of another run; if that has ended, run this there: %s", node, strings.Join(v.deleteRows(), "; "))
}

// takeKeptSchema moves the run to keptSchema, and waits until all nodes have its first row.
func (v *verifier) takeKeptSchema(ctx context.Context, writer string) error {
	v.Progress("Using the schema %s.", keptSchema)
	if v.Cluster.Settings.CommitFence == "table" {
		v.Cluster.Settings.CommitFence = "off"
		v.facts.skipped[fenceTable] = "the schema " + keptSchema + " has no fence table, so the run did without commit_fence=table"
	}
	load, err := newLoad(ctx, v.Config, keptSchema, v.control)
	if err != nil {
		return err
	}
	_ = v.load.db.Close() // it hasn't been used
	v.load, v.facts.schema, v.markers.table = load, keptSchema, markersIn(keptSchema).Name

	// An interruption must not leave it unknown whose claim the row is.
	err = v.markers.exec(context.WithoutCancel(ctx), writer, nil, v.markers.insertStatement(), claimID)
	if hasCode(err, "23505") {
		return v.errOtherRun(writer)
	}
	v.facts.holdsKeptSchema = !driver.OutcomeOf(err).SafeToRepeat()
	if err != nil {
		return fmt.Errorf("writing on %s: %w", writer, err)
	}
	nodes, _ := v.liveNodes()
	return v.markers.readEverywhere(ctx, writer, nodes, claimID, nil)
}

// emptyKeptSchema deletes the run's rows, and waits until the nodes have applied that.
func (v *verifier) emptyKeptSchema(ctx context.Context) error {
	err := v.retry(ctx, func(ctx context.Context, _, _ []string) error {
		for _, statement := range v.deleteRows() {
			if err := v.markers.exec(ctx, "", nil, statement); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	return v.retry(ctx, func(ctx context.Context, _, nodes []string) error {
		for _, node := range nodes {
			if rows, err := v.countRows(ctx, node); err != nil || rows > 0 {
				return errors.Join(fmt.Errorf("%s hasn't applied their deletion", node), err)
			}
		}
		return nil
	})
}

// roleOn returns the name of the run's role, quoted for SQL.
func (v *verifier) roleOn(ctx context.Context, node string) (role string, err error) {
	err = v.onNode(ctx, node, func(ctx context.Context) error {
		return v.control.QueryRowContext(ctx, "select pg_catalog.quote_ident(current_user)").Scan(&role)
	})
	return role, err
}

func grantsTo(role string) []string {
	return []string{
		"grant usage on schema " + keptSchema + " to " + role,
		"grant select, insert, update, delete on all tables in schema " + keptSchema + " to " + role,
		"grant usage on all sequences in schema " + keptSchema + " to " + role,
	}
}

// section returns the part of a script that is for one server, or "" if there are no statements.
func section(c replication.Catalog, statements []string) string {
	if len(statements) == 0 {
		return ""
	}
	return "-- On " + c.Server.Addr + ":\n" + strings.Join(statements, ";\n") + ";\n\n"
}

// askForGrants is askForKeptSchema for a schema that exists, and that another role may be using.
func (v *verifier) askForGrants(ctx context.Context, writer string, primaries replication.Catalogs) error {
	role, err := v.roleOn(ctx, writer)
	if err != nil {
		return err
	}
	for _, c := range primaries {
		v.facts.setupSQL += section(c, grantsTo(role))
	}
	return errors.New("the role may not use the schema " + keptSchema + "; let an administrator run these statements, and then run verify again")
}

// askForKeptSchema writes the script that creates keptSchema, and returns the error that goes with it.
func (v *verifier) askForKeptSchema(ctx context.Context, writer string, primaries replication.Catalogs) error {
	role, err := v.roleOn(ctx, writer)
	if err != nil {
		return err
	}
	v.facts.setupSQL = setupScript(primaries, v.keptTables(), role)
	return errors.New("logical replication doesn't copy the run's tables; let an administrator run these statements once, and then run verify again")
}

// setupScript returns the statements for each server, in the order in which they must run.
func setupScript(primaries replication.Catalogs, tables []workload.Table, role string) string {
	var script strings.Builder
	script.WriteString("-- A subscriber that isn't listed needs the tables too, or its subscription stops.\n" +
		"-- To undo all steps, drop the schema " + keptSchema + " on every server.\n\n")
	for i, c := range primaries {
		statements := []string{"drop schema if exists " + keptSchema + " cascade", "create schema " + keptSchema}
		for _, t := range tables {
			statements = append(statements, t.Create())
		}
		// Sequences aren't replicated, and after a failover two servers mustn't give out the same key.
		statements = append(statements, fmt.Sprintf("alter sequence %s.%s_id_seq increment by %d restart with %d", keptSchema, idsWorkload, len(primaries), i+1))
		script.WriteString(section(c, slices.Concat(statements, grantsTo(role), publish(primaries, c, tables))))
	}
	for _, c := range primaries {
		var statements []string
		for _, s := range c.Subscriptions {
			if len(primaries.ProvidersOf(c, s)) > 0 {
				statements = append(statements, "alter subscription "+s.Name+" refresh publication with (copy_data = false)")
			}
		}
		script.WriteString(section(c, statements))
	}
	return strings.TrimSuffix(script.String(), "\n")
}

// publish returns the statements that send the tables' changes to a provider's listed subscribers.
func publish(all replication.Catalogs, provider replication.Catalog, tables []workload.Table) (statements []string) {
	var names []string
	for _, t := range tables {
		names = append(names, t.Name)
	}
	inUse := all.PublicationsInUse(provider)
	if len(inUse) == 0 && isProvider(all, provider) {
		function := map[string]string{"pglogical": "pglogical.replication_set_add_all_tables", "spock": "spock.repset_add_all_tables"}
		return []string{"select " + function[provider.Server.Extension()] + "('default', array['" + keptSchema + "'])"}
	}
	covering := slices.Clone(provider.ForAllTables)
	for _, publications := range inUse {
		if !slices.ContainsFunc(publications, func(p string) bool { return slices.Contains(covering, p) }) {
			covering = append(covering, publications[0])
			statements = append(statements, "alter publication "+publications[0]+" add table "+strings.Join(names, ", "))
		}
	}
	return statements
}
