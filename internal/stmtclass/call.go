package stmtclass

import "bytes"

// longestFunction is the length in bytes of the longest name that PostgreSQL allows.
const longestFunction = 63

// volatility is what is known of a built-in function's name.
type volatility uint8

const (
	notBuiltIn volatility = iota
	harmless              // every function of this name is immutable or stable, or listed in harmlessVolatile
	volatile              // some function of this name is volatile
)

// opens says what the parenthesis encloses that comes now.
func (c *classifier) opens() parenKind {
	name, before := c.last[0], c.last[1]
	if name.kind != tokenWord && name.kind != tokenQuoted {
		return parenGroup
	}
	qualified := before.kind == tokenDot
	switch {
	case before.kind == tokenCast, qualified && c.last[3].kind == tokenCast:
		return parenNames // x::numeric(10, 2)
	case qualified && (c.last[3].kw == kwInto || c.last[3].kw == kwCopy && c.cmd.verb == kwCopy):
		return parenNames // INSERT INTO s.t (columns)
	case qualified:
		return parenCall
	case name.kw == kwOperator:
		// OPERATOR(schema.+) may be any function.
		c.cmd.spoil(WhyOperator, name.token)
		return parenGroup
	case name.kind == tokenWord && c.notCalled(name.kw, before):
		return parenGroup
	case before.kw == kwAs:
		return parenNames // a cast's type, or an alias with names of columns
	case before.kw == kwInto, before.kw == kwCopy && c.cmd.verb == kwCopy:
		return parenNames // INSERT INTO t (columns); both words rule out a Read
	case c.cmd.ctes&c.level() != 0:
		return parenNames // WITH name (columns) AS …
	case before.kind == tokenClose && (c.closed == parenCall || c.closed == parenSubquery):
		return parenNames // FROM f(…) name (columns)
	default:
		return parenCall
	}
}

// notCalled reports whether a word before a parenthesis is part of the grammar
// there, and not the name of a function.
func (c *classifier) notCalled(kw keyword, before seen) bool {
	switch kw {
	case kwNone:
		return false
	case kwOver, kwFilter:
		return before.kind == tokenClose
	case kwGroup:
		return c.isWord(before, "within")
	case kwSets:
		return c.isWord(before, "grouping")
	case kwConflict:
		return c.cmd.inserts && c.isWord(before, "on")
	case kwSet:
		return c.cmd.spoiled // UPDATE … SET (a, b) = …
	case kwBy:
		return before.kw == kwGroup
	case kwJoin:
		return before.kw == kwJoinWord || before.kw == kwNone && before.kind != tokenOther
	case kwMaterialized:
		return before.kw == kwAs || before.kw == kwNot
	default:
		return kw.neverCall()
	}
}

// isWord reports whether s is the given word without quotes; want is in lower
// case.
func (c *classifier) isWord(s seen, want string) bool {
	if s.kind != tokenWord || s.end-s.start != len(want) || len(want) > longestKeyword {
		return false
	}
	var buf [longestKeyword]byte
	return string(fold(buf[:0], c.lex.text[s.start:s.end])) == want
}

// call judges the call whose name is the last token.
func (c *classifier) call() {
	var buf [longestFunction]byte
	name := c.functionName(buf[:0], c.last[0])
	if c.last[1].kind == tokenDot && !c.inCatalog() {
		name = nil
	}
	kind, since := builtIn(name)
	if !c.hasVersion(since) {
		kind = notBuiltIn
	}
	switch kind {
	case harmless:
		if c.last[1].kind != tokenDot {
			c.info.Calls |= nameOf(name)
		}
		c.info.AsksBackendPID = c.info.AsksBackendPID || string(name) == "pg_backend_pid"
		c.asksRole = c.asksRole || string(name) == "pg_is_in_recovery"
		c.info.NeedsPrimary = (c.info.NeedsPrimary || needsPrimary(name)) && !c.asksRole
		return
	case notBuiltIn:
		if c.takeJSONSyntax(name) {
			return
		}
		// In the definition of a table, most words before a parenthesis aren't
		// functions, and a default isn't called.
		if c.cmd.query || c.cmd.verb != kwNone && c.cmd.verb != kwCreate {
			c.cmd.dirt |= DirtUnknownCall
		}
	case volatile:
		c.info.UsesSequenceState = c.info.UsesSequenceState || sequenceStateFunction(name)
		if serverLocalFunction(name) {
			c.noteServerLocal(name)
		}
	}
	c.cmd.spoil(WhyCall, c.last[0].token)
	if c.last[0].kind == tokenQuoted && c.lex.text[c.last[0].start] != '"' {
		c.cmd.dirt |= DirtSetting // U&"…" may spell set_config
	}
	switch string(name) {
	case "set_config":
		c.beginSetConfig()
	case "nextval", "setval":
		c.cmd.dirt |= DirtSequence
	case "pg_advisory_lock", "pg_advisory_lock_shared",
		"pg_try_advisory_lock", "pg_try_advisory_lock_shared":
		c.cmd.dirt |= DirtAdvisory
	}
}

// hasVersion reports whether the servers have a version, and records that the result depends on it.
func (c *classifier) hasVersion(since Version) bool {
	c.info.versioned = c.info.versioned || since > Version15
	return c.info.version >= since
}

// takeJSONSyntax reports whether the last token, which looks like the call of name, is SQL/JSON's
// syntax. With quotes or a schema, the same name is the application's.
func (c *classifier) takeJSONSyntax(name []byte) bool {
	before := c.last[1]
	if c.last[0].kind != tokenWord || before.kind == tokenDot {
		return false
	}
	if c.cmd.jsonTable && string(name) == "columns" { // behind a path or a name, where no call can stand
		isName := before.kind == tokenQuoted || before.kind == tokenWord && before.kw == kwNone
		return before.kind == tokenString || isName && c.last[2].kw == kwAs
	}
	since, ok := jsonSyntax(name)
	if !ok || !c.hasVersion(since) {
		return false
	}
	c.cmd.jsonTable = c.cmd.jsonTable || string(name) == "json_table"
	return true
}

// noteServerLocal records the call of a serverLocalFunction.
func (c *classifier) noteServerLocal(name []byte) {
	c.info.ServerLocal = true
	c.info.LocksOrNotifies = c.info.LocksOrNotifies || !bytes.HasPrefix(name, []byte("pg_advisory_unlock"))
}

// beginSetConfig handles the parenthesis behind set_config. Its last argument decides
// about the dirt.
func (c *classifier) beginSetConfig() {
	if c.cmd.configs |= c.level(); c.level() == 0 {
		c.cmd.dirt |= DirtSetting
	}
	ahead := c.lex
	name := ahead.next()
	if name.kind != tokenString || c.lex.text[name.start] != '\'' || ahead.next().kind != tokenComma {
		c.info.ConfiguresAny = true
	}
}

// endSetConfig handles the parenthesis that ends the arguments of set_config.
func (c *classifier) endSetConfig() {
	c.cmd.configs &^= c.level()
	last := c.last[:]
	if last[1].kind == tokenCast && (c.isWord(last[0], "bool") || c.isWord(last[0], "boolean")) {
		last = last[2:]
	}
	text := c.lex.text[last[0].start:last[0].end]
	if last[1].kind == tokenComma && (c.isWord(last[0], "true") || text == "'true'" || text == "'t'" || text == "'on'") {
		c.cmd.local = true
	} else {
		c.cmd.dirt |= DirtSetting
	}
}

// functionName appends to dst the name that the server would look up, or
// returns nil for a name that can't be a built-in one.
func (c *classifier) functionName(dst []byte, s seen) []byte {
	text := c.lex.text[s.start:s.end]
	if s.kind == tokenWord {
		if len(text) > longestFunction {
			return nil
		}
		return fold(dst, text)
	}
	if text[0] != '"' || len(text)-2 > longestFunction {
		return nil // U&"…" may spell anything
	}
	return append(dst, text[1:len(text)-1]...)
}

// inCatalog reports whether the call's name is qualified by pg_catalog alone.
func (c *classifier) inCatalog() bool {
	var buf [longestFunction]byte
	schema := c.last[2]
	if schema.kind != tokenWord && schema.kind != tokenQuoted || c.last[3].kind == tokenDot {
		return false
	}
	return string(c.functionName(buf[:0], schema)) == "pg_catalog"
}

// builtIn returns what is known of the function with this name, and the first version that has it.
func builtIn(name []byte) (kind volatility, since Version) {
	kind = generatedVolatility(name)
	if kind == notBuiltIn {
		kind, since = laterVolatility(name)
	}
	switch {
	case harmlessVolatile(name):
		kind = harmless
	case unsafeStable(name):
		kind = volatile
	}
	return kind, since
}

// harmlessVolatile lists volatile built-in functions that change nothing and
// can be asked again anywhere: their answer may differ, as it may for a client
// that asks twice.
func harmlessVolatile(name []byte) bool {
	switch string(name) {
	case "random", "clock_timestamp", "timeofday", "gen_random_uuid", "pg_sleep", "pg_sleep_for",
		"pg_sleep_until", "pg_is_in_recovery", "pg_relation_size", "pg_total_relation_size",
		"pg_table_size", "pg_indexes_size", "pg_database_size", "pg_tablespace_size",
		"pg_last_wal_replay_lsn", "pg_last_wal_receive_lsn", "pg_current_wal_lsn",
		"pg_last_xact_replay_timestamp", "pg_control_checkpoint", "pg_control_system",
		"pg_blocking_pids", "pg_isolation_test_session_is_blocked",
		"array_sample", "array_shuffle", "random_normal", "uuidv4", "uuidv7":
		return true
	}
	return false
}

// needsPrimary lists the harmless functions that fail during recovery. The volatile
// ones of their kind, such as pg_switch_wal, make a text a Write.
func needsPrimary(name []byte) bool {
	switch string(name) {
	case "pg_current_wal_lsn", "pg_walfile_name", "pg_walfile_name_offset":
		return true
	}
	return false
}

// serverLocalFunction reports whether a built-in function works on advisory locks, large
// objects or notifications.
func serverLocalFunction(name []byte) bool {
	switch string(name) {
	case "loread", "lowrite", "pg_notify":
		return true
	}
	return bytes.HasPrefix(name, []byte("lo_")) || advisoryFunction(name)
}

// advisoryFunction reports whether a built-in function works on advisory locks.
func advisoryFunction(name []byte) bool { return bytes.Contains(name, []byte("_advisory_")) }

// sequenceStateFunction reports whether a built-in function returns what nextval has left in the session.
func sequenceStateFunction(name []byte) bool {
	return string(name) == "currval" || string(name) == "lastval"
}

// unsafeStable lists built-in functions that PostgreSQL calls stable though they
// assign a transaction id.
func unsafeStable(name []byte) bool {
	switch string(name) {
	case "txid_current", "pg_current_xact_id":
		return true
	}
	return false
}
