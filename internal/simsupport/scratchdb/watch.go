package scratchdb

import (
	"encoding/hex"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/anywriter/anywriter/internal/stmtclass"
)

// CheckCommit costs round trips, and needs a transaction block. The patterns of this file choose the texts
// that get it. CheckCommit alone decides whether a transaction may commit.

// sharedCommands matches the commands about databases and roles. Go and PostgreSQL both read it.
const sharedCommands = `((create|alter|drop)\s+(role|user|group|database)|on\s+database|comment\s+on\s+role|(drop|reassign)\s+owned)[^\w.]`

var (
	changesShared = regexp.MustCompile(sharedCommands)
	// grantTarget matches GRANT or REVOKE up to the keyword (group 1) after its privileges or roles.
	grantTarget = regexp.MustCompile(`\b(?:grant|revoke)(?:\s|"[^"]*")(?:"[^"]*"|[^;"])*?\b(on|to|from)\b`)
	// raisedMessage matches RAISE with its format, which is never run.
	raisedMessage  = regexp.MustCompile(`\braise (\w+ ?)?'(''|[^'])*'`)
	escapedSpace   = regexp.MustCompile(`\\[nrt]`)
	runsDynamicSQL = regexp.MustCompile(`\bexecute\b`)
	dollarQuote    = regexp.MustCompile(`\$\w*\$`)
	// mayChangeShared adds the commands that can be about roles without saying so. A DO block can assemble
	// any command, and EXECUTE runs one that was prepared earlier, or that a function is given.
	mayChangeShared = regexp.MustCompile(sharedCommands + `|\b(grant|revoke|create extension|execute)\b|(^|; ?)do\b`)
	// mayEndTransaction matches a DO or a CALL that may fail inside a transaction block.
	mayEndTransaction = regexp.MustCompile(`\b(commit|rollback|call)\b`)
)

// hasSharedCommand reports whether the body of a routine or a block has a command about databases or roles,
// outside its comments and messages. GRANT and REVOKE without ON are such commands: they change
// a role's members. So is a write to a shared catalog.
func hasSharedCommand(body string) bool {
	text := strings.ToLower(stmtclass.Tidy(body)) + " "
	text = escapedSpace.ReplaceAllString(raisedMessage.ReplaceAllString(text, " "), " ")
	return changesShared.MatchString(text) || writesSharedCatalog(text, maxStringDepth) ||
		slices.ContainsFunc(grantTarget.FindAllStringSubmatch(text, -1), func(match []string) bool { return match[1] != "on" })
}

// withoutOuterQuotes returns a DO block without the dollar quotes around its body, which hide its comments.
func withoutOuterQuotes(sql string) string {
	if quote := dollarQuote.FindString(sql); quote != "" {
		return strings.Replace(sql, quote, "\n", 2)
	}
	return sql
}

// routines are the functions and procedures of a run that have such a command in their body, or that
// name a routine which has. The value is immutable.
type routines struct {
	names map[string]bool
	// pattern matches the names in lower case. It is nil without any.
	pattern *regexp.Regexp
	// triggers is set if one is a trigger function, which any write can call.
	triggers bool
	// dynamic has the other routines with EXECUTE, which may get such a command as an argument. Only
	// their direct calls are checked, because many triggers and committing procedures use them.
	dynamic        map[string]bool
	dynamicPattern *regexp.Regexp
}

// namedIn reports whether a text in lower case has the name of one of the routines.
func (r *routines) namedIn(text string) bool { return r.pattern != nil && r.pattern.MatchString(text) }

// anyWord returns a pattern, for Go and PostgreSQL, that matches each of the names as a whole word.
func anyWord(names ...string) string {
	quoted := make([]string, len(names))
	for i, name := range names {
		quoted[i] = regexp.QuoteMeta(strings.ToLower(name))
	}
	return `(^|\W)(` + strings.Join(quoted, "|") + `)($|\W)`
}

// compileNames compiles anyWord for a set of names. It returns nil for an empty set.
func compileNames(names map[string]bool) *regexp.Regexp {
	if len(names) == 0 {
		return nil
	}
	return regexp.MustCompile(anyWord(slices.Sorted(maps.Keys(names))...))
}

// NeedsCheck reports whether the transaction that runs a text needs CheckCommit. info describes the text.
func (s *Scope) NeedsCheck(sql string, info stmtclass.Info) bool {
	known := s.routines.Load()
	switch {
	case info.Class != stmtclass.Write, info.InSteps && info.Commands == 1:
		return false
	case info.DML && known.pattern == nil && known.dynamicPattern == nil && !strings.Contains(sql, "pg_") && !strings.Contains(sql, "PG_"):
		return writesSharedCatalog(sql, 0) // the usual case
	case known.triggers && (info.Changes || info.Copy):
		return true
	}
	text := strings.ToLower(stmtclass.Tidy(sql))
	switch {
	case known.namedIn(text):
		return true
	case info.Procedural && !info.ControlsTx && mayEndTransaction.MatchString(text): // a false match would make it fail
		if info.Commands == 1 {
			sql = withoutOuterQuotes(sql)
		}
		return hasSharedCommand(sql)
	}
	callsDynamic := known.dynamicPattern != nil && known.dynamicPattern.MatchString(text)
	return mayChangeShared.MatchString(text) || callsDynamic || writesSharedCatalog(sql, maxStringDepth)
}

// routineBody is the body of the routine p. BEGIN ATOMIC and RETURN leave no text, so the names of the
// routines that they call stand for it, and an UPDATE of each table that their parse tree locks for writing.
// pg_get_functiondef would wait for the locks of the body's tables. Before version 14 there is no prosqlbody.
const routineBody = `case prosrc when '' then pg_catalog.concat((select pg_catalog.string_agg(called.proname, ' ')
		from pg_catalog.pg_depend join pg_catalog.pg_proc called on (called.tableoid, called.oid) = (refclassid, refobjid)
		where (classid, objid) = (p.tableoid, p.oid)),
	(select pg_catalog.string_agg(pg_catalog.concat(' update ', written[1]::oid::regclass), '')
		from pg_catalog.regexp_matches(pg_catalog.to_jsonb(p) ->> 'prosqlbody', ':relid ([0-9]+) (:inh [a-z]+ )?:relkind r :rellockmode 3', 'g') as written))
	else prosrc end`

// selectRoutines lists the users' routines whose body matches a pattern, which is given in hex. Each is
// t for a trigger function or f, the name in hex, a colon, and the body in hex.
const selectRoutines = `select coalesce(pg_catalog.string_agg(pg_catalog.concat(prorettype = 'pg_catalog.trigger'::regtype,
		pg_catalog.encode(pg_catalog.convert_to(proname, 'UTF8'), 'hex'), ':',
		pg_catalog.encode(pg_catalog.convert_to(` + routineBody + `, 'UTF8'), 'hex')), ' '), '')
	from pg_catalog.pg_proc p where oid >= 16384 and ` + routineBody + ` ~* (select pg_catalog.convert_from(pg_catalog.decode('%x', 'hex'), 'UTF8'))`

// LearnRoutines looks for routines that can change databases or roles. NeedsCheck is then true of the texts
// that name them.
func (s *Scope) LearnRoutines(tx Transaction) error {
	for {
		known, pattern := s.routines.Load(), sharedCommands+"|"+sharedCatalogs+`|u&"|grant|revoke|execute`
		if known.pattern != nil {
			pattern += "|" + known.pattern.String()
		}
		found, err := tx(fmt.Sprintf(selectRoutines, pattern))
		if err != nil {
			return err
		}
		next := &routines{names: map[string]bool{}, dynamic: map[string]bool{}, triggers: known.triggers}
		maps.Copy(next.names, known.names)
		maps.Copy(next.dynamic, known.dynamic)
		for field := range strings.FieldsSeq(found) {
			hexName, hexBody, _ := strings.Cut(field[1:], ":")
			name, _ := hex.DecodeString(hexName) // the server has written both
			body, _ := hex.DecodeString(hexBody)
			text, isTrigger := strings.ToLower(stmtclass.Tidy(string(body))), field[0] == 't'
			if hasSharedCommand(string(body)) || known.namedIn(text) {
				next.names[string(name)], next.triggers = true, next.triggers || isTrigger
			} else if !isTrigger && runsDynamicSQL.MatchString(text) {
				next.dynamic[string(name)] = true
			}
		}
		if len(next.names) == len(known.names) && len(next.dynamic) == len(known.dynamic) && next.triggers == known.triggers {
			return nil
		}
		next.pattern, next.dynamicPattern = compileNames(next.names), compileNames(next.dynamic)
		s.routines.CompareAndSwap(known, next) // the next round looks for their callers
	}
}
