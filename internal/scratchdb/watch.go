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
const sharedCommands = `((create|alter|drop)\s+(role|user|group|database)|on\s+database|comment\s+on\s+role|(drop|reassign)\s+owned|` +
	`update\s+(pg_catalog\.)?pg_(database|authid))[^\w.]`

var (
	changesShared = regexp.MustCompile(sharedCommands)
	// mayChangeShared adds the commands that can be about roles without saying so. A DO block can assemble
	// any command, and EXECUTE runs one that was prepared earlier.
	mayChangeShared = regexp.MustCompile(sharedCommands + `|\b(grant|revoke|create extension)\b|(^|; ?)(do|execute)\b`)
	// mayEndTransaction matches a DO or a CALL that may fail inside a transaction block.
	mayEndTransaction = regexp.MustCompile(`\b(commit|rollback|call)\b`)
)

// routines are the functions and procedures of a run that have such a command in their body, or that
// name a routine which has. The value is immutable.
type routines struct {
	names map[string]bool
	// pattern matches the names in lower case. It is nil without any.
	pattern *regexp.Regexp
	// triggers is set if one is a trigger function, which any write can call.
	triggers bool
}

// anyWord returns a pattern, for Go and PostgreSQL, that matches each of the names as a whole word.
func anyWord(names ...string) string {
	quoted := make([]string, len(names))
	for i, name := range names {
		quoted[i] = regexp.QuoteMeta(strings.ToLower(name))
	}
	return `(^|\W)(` + strings.Join(quoted, "|") + `)($|\W)`
}

// NeedsCheck reports whether the transaction that runs a text needs CheckCommit. info describes the text.
func (s *Scope) NeedsCheck(sql string, info stmtclass.Info) bool {
	known := s.routines.Load()
	switch {
	case info.Class != stmtclass.Write, info.InSteps && info.Commands == 1:
		return false
	case info.DML && known.pattern == nil && !strings.Contains(sql, "pg_") && !strings.Contains(sql, "PG_"):
		return false // the usual case
	case known.triggers && (info.Changes || info.Copy):
		return true
	}
	text := strings.ToLower(stmtclass.Tidy(sql))
	switch {
	case known.pattern != nil && known.pattern.MatchString(text):
		return true
	case info.Procedural && !info.ControlsTx && mayEndTransaction.MatchString(text): // a false match would make it fail
		return changesShared.MatchString(text)
	}
	return mayChangeShared.MatchString(text)
}

// selectRoutines lists the users' routines whose body matches a pattern, which is given in hex. Each is
// t for a trigger function or f, the name in hex, a colon, and the body in hex.
const selectRoutines = `select coalesce(pg_catalog.string_agg(pg_catalog.concat(prorettype = 'pg_catalog.trigger'::regtype,
		pg_catalog.encode(pg_catalog.convert_to(proname, 'UTF8'), 'hex'), ':',
		pg_catalog.encode(pg_catalog.convert_to(prosrc, 'UTF8'), 'hex')), ' '), '')
	from pg_catalog.pg_proc where oid >= 16384 and prosrc ~* (select pg_catalog.convert_from(pg_catalog.decode('%x', 'hex'), 'UTF8'))`

// learnRoutines looks for routines that can change databases or roles. NeedsCheck is then true of the texts
// that name them.
func (s *Scope) learnRoutines(tx Transaction) error {
	for {
		known, pattern := s.routines.Load(), sharedCommands
		if known.pattern != nil {
			pattern += "|" + known.pattern.String()
		}
		found, err := tx(fmt.Sprintf(selectRoutines, pattern))
		if err != nil {
			return err
		}
		next := &routines{names: map[string]bool{}, triggers: known.triggers}
		maps.Copy(next.names, known.names)
		matcher := regexp.MustCompile(pattern)
		for field := range strings.FieldsSeq(found) {
			hexName, hexBody, _ := strings.Cut(field[1:], ":")
			name, _ := hex.DecodeString(hexName) // the server has written both
			body, _ := hex.DecodeString(hexBody)
			if matcher.MatchString(strings.ToLower(stmtclass.Tidy(string(body))) + " ") { // not only in a comment
				next.names[string(name)], next.triggers = true, next.triggers || field[0] == 't'
			}
		}
		if len(next.names) == len(known.names) && next.triggers == known.triggers {
			return nil
		}
		next.pattern = regexp.MustCompile(anyWord(slices.Sorted(maps.Keys(next.names))...))
		s.routines.CompareAndSwap(known, next) // the next round looks for their callers
	}
}
