package event

import (
	"slices"
	"strings"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
)

// The events.
const (
	Start = "ddl_command_start"
	End   = "ddl_command_end"
	Drop  = "sql_drop"
)

// The command tags of PostgreSQL 15, from its cmdtaglist.h.
var (
	// watchedKinds fire event triggers after CREATE, ALTER and DROP.
	watchedKinds = strings.Split("ACCESS METHOD,AGGREGATE,CAST,COLLATION,CONSTRAINT,CONVERSION,DOMAIN,EXTENSION,FOREIGN DATA WRAPPER,"+
		"FOREIGN TABLE,FUNCTION,INDEX,LANGUAGE,MATERIALIZED VIEW,OPERATOR,OPERATOR CLASS,OPERATOR FAMILY,POLICY,PROCEDURE,PUBLICATION,"+
		"ROUTINE,RULE,SCHEMA,SEQUENCE,SERVER,STATISTICS,SUBSCRIPTION,TABLE,TEXT SEARCH CONFIGURATION,TEXT SEARCH DICTIONARY,"+
		"TEXT SEARCH PARSER,TEXT SEARCH TEMPLATE,TRANSFORM,TRIGGER,TYPE,USER MAPPING,VIEW", ",")
	watchedTags = strings.Split("ALTER DEFAULT PRIVILEGES,ALTER LARGE OBJECT,COMMENT,CREATE TABLE AS,DROP OWNED,GRANT,"+
		"IMPORT FOREIGN SCHEMA,REFRESH MATERIALIZED VIEW,REVOKE,SECURITY LABEL,SELECT INTO", ",")
	otherKinds = []string{"DATABASE", "EVENT TRIGGER", "ROLE", "TABLESPACE"}
	otherTags  = strings.Split("ALTER SYSTEM,ANALYZE,BEGIN,CALL,CHECKPOINT,CLOSE,CLOSE CURSOR,CLOSE CURSOR ALL,CLUSTER,COMMIT,"+
		"COMMIT PREPARED,COPY,COPY FROM,DEALLOCATE,DEALLOCATE ALL,DECLARE CURSOR,DELETE,DISCARD,DISCARD ALL,DISCARD PLANS,"+
		"DISCARD SEQUENCES,DISCARD TEMP,DO,EXECUTE,EXPLAIN,FETCH,GRANT ROLE,INSERT,LISTEN,LOAD,LOCK TABLE,MERGE,MOVE,NOTIFY,PREPARE,"+
		"PREPARE TRANSACTION,REASSIGN OWNED,REINDEX,RELEASE,RESET,REVOKE ROLE,ROLLBACK,ROLLBACK PREPARED,SAVEPOINT,SELECT,"+
		"SELECT FOR KEY SHARE,SELECT FOR NO KEY UPDATE,SELECT FOR SHARE,SELECT FOR UPDATE,SET,SET CONSTRAINTS,SHOW,START TRANSACTION,"+
		"TRUNCATE TABLE,UNLISTEN,UPDATE,VACUUM", ",")
	// scriptTags are those of the commands in the scripts of extensions.
	scriptTags = strings.Split("ALTER EXTENSION,ALTER FUNCTION,ALTER OPERATOR,ALTER OPERATOR FAMILY,ALTER TYPE,COMMENT,CREATE AGGREGATE,"+
		"CREATE CAST,CREATE FUNCTION,CREATE OPERATOR,CREATE OPERATOR CLASS,CREATE TEXT SEARCH DICTIONARY,"+
		"CREATE TEXT SEARCH TEMPLATE,CREATE TYPE,CREATE VIEW,DROP FUNCTION,DROP OPERATOR,DROP VIEW,GRANT,REVOKE", ",")
)

func among(tag string, kinds, tags []string) bool {
	verb, kind, _ := strings.Cut(tag, " ")
	return slices.Contains(tags, tag) || (verb == "CREATE" || verb == "ALTER" || verb == "DROP") && slices.Contains(kinds, kind)
}

// Filter checks the event and the WHEN of a new trigger. It returns the tags, nil for all.
func Filter(n *ast.EventTrigger) (tags []string, _ error) {
	switch n.Event {
	case Start, End, Drop:
	case "table_rewrite":
		return nil, sqlerr.Unsupported("an event trigger on table_rewrite")
	default:
		return nil, sqlerr.New("42601", "unrecognized event name \"%s\"", n.Event).ForOption("EVENT TRIGGER", n.Event)
	}
	for i, f := range n.Filters {
		if f.Variable != "tag" {
			return nil, sqlerr.New("42601", "unrecognized filter variable \"%s\"", f.Variable)
		}
		if i > 0 {
			return nil, sqlerr.New("42601", "filter variable \"%s\" specified more than once", f.Variable)
		}
	}
	for _, f := range n.Filters {
		for _, written := range f.Values {
			switch tag := strings.ToUpper(written); {
			case among(tag, watchedKinds, watchedTags):
				tags = append(tags, tag)
			case among(tag, otherKinds, otherTags):
				return nil, sqlerr.New("0A000", "event triggers are not supported for %s", written)
			default:
				return nil, sqlerr.New("42601", "filter value \"%s\" not recognized for filter variable \"tag\"", written)
			}
		}
	}
	return tags, nil
}

// Fires reports whether a command can fire event triggers. Those on roles, databases and event
// triggers can't.
func Fires(n ast.Definition) bool {
	var kind ast.ObjectKind
	switch n := n.(type) {
	case *ast.Comment:
		kind = n.Object.Kind
	case *ast.Grant:
		kind = n.Kind
	}
	return kind != ast.ObjectRole && kind != ast.ObjectDatabase && kind != ast.ObjectEventTrigger && among(n.Tag(), watchedKinds, watchedTags)
}

// Due returns those of some triggers that fire for an event and a tag. replica is
// session_replication_role = replica.
func Due(triggers []*catalog.Entry, event, tag string, replica bool) (out []*catalog.Entry) {
	for _, g := range triggers {
		enabled := catalog.Option(g.Options, "enabled")
		on := enabled == "A" || enabled == "R" && replica || enabled == "O" && !replica
		if on && catalog.Option(g.Options, "event") == event && (g.Tags == nil || slices.Contains(g.Tags, tag)) {
			out = append(out, g)
		}
	}
	return out
}

// Collects reports whether a trigger may ask what commands have done.
func Collects(triggers []*catalog.Entry) bool {
	return slices.ContainsFunc(triggers, func(g *catalog.Entry) bool {
		return catalog.Option(g.Options, "event") != Start && catalog.Option(g.Options, "enabled") != "D"
	})
}

// WatchesScripts reports whether PostgreSQL may fire a trigger for a command in the script of an
// extension. Extensions have no scripts here.
func WatchesScripts(triggers []*catalog.Entry, replica bool) bool {
	return slices.ContainsFunc(scriptTags, func(tag string) bool {
		return Due(triggers, Start, tag, replica) != nil || Due(triggers, End, tag, replica) != nil
	})
}
