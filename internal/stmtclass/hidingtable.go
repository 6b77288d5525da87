package stmtclass

import (
	"maps"
	"strings"
)

// LeavesHidingTable reports whether a text leaves a temporary table that hides the table from which it was made, as
// "create temp table docs (like docs)" does. A copy that is selected from a schema other than public doesn't count,
// because such a text usually only stages rows.
func LeavesHidingTable(sql string) bool {
	hiding, committed := map[string]bool{}, map[string]bool{}
	for command := range Commands(sql) {
		info, l := Classify(command), lexer{text: command}
		switch verb := l.next(); {
		case info.Control == ControlCommit:
			committed = maps.Clone(hiding)
		case info.Control == ControlRollback:
			hiding = maps.Clone(committed)
		case l.isOne(verb, "discard") && l.skipWord("temp", "temporary"):
			clear(hiding)
		case l.isOne(verb, "drop"):
			for _, name := range ChangedRelations(command) {
				delete(hiding, strings.TrimPrefix(name, "pg_temp."))
			}
		case info.Dirt&DirtTemp != 0: // a table with ON COMMIT DROP has no such dirt
			if name := createdTempTable(command); name != "" && copiesTable(command, name) {
				hiding[name] = true
			}
		}
	}
	return len(hiding) > 0
}

// createdTempTable returns the name of the temporary table that CREATE TABLE or SELECT INTO makes, without pg_temp, or "".
func createdTempTable(command string) string {
	l := lexer{text: command}
	creates := l.skipWord("create")
	if !creates && !l.followsSelectInto() {
		return ""
	}
	l.skipWord("global", "local", "unlogged")
	saysTemp, saysTable := l.skipWord("temp", "temporary"), l.skipWord("table")
	name, inTempSchema := strings.CutPrefix(l.relationName(), "pg_temp.")
	if creates && !saysTable || !saysTemp && !inTempSchema {
		return ""
	}
	return name
}

// followsSelectInto reads up to the first INTO, and reports whether that is a SELECT's.
func (l *lexer) followsSelectInto() bool {
	for previous, t := (token{}), l.next(); t.kind != tokenEnd && t.kind != tokenInvalid; previous, t = t, l.next() {
		if l.isOne(t, "into") {
			return !l.isOne(previous, "insert", "merge")
		}
	}
	return false
}

// queryLevel is what copiesTable knows about the text within one pair of parentheses.
type queryLevel struct {
	// clause is the keyword of the present clause if that is "with", "select" or "from", or else "".
	clause string
	// definesCTE is set from the start of a CTE that has the table's name.
	definesCTE bool
	// seesCTE is set where the name means that CTE: after its body, and within it if it is recursive.
	seesCTE bool
}

// copiesTable reports whether a command is made from the table with the given name. After LIKE, that table may be in
// any schema. In a query, it must be in public or have no schema.
func copiesTable(command, name string) bool {
	l := lexer{text: command}
	var level queryLevel
	var outer []queryLevel
	precedesSource := false // precedesSource is set if a table's name may follow the token
	for previous, t := (token{}), l.next(); t.kind != tokenEnd && t.kind != tokenInvalid; previous, t = t, l.next() {
		isComma, beginsSource := t.kind == tokenComma, precedesSource
		precedesSource = false
		if isComma || l.isOne(t, "select", "table") { // the body of the CTE has ended
			level.seesCTE = level.seesCTE || level.definesCTE
		}
		switch {
		case t.kind == tokenOpen:
			outer, level = append(outer, level), queryLevel{seesCTE: level.seesCTE}
			if beginsSource { // it is a join, unless a query's keyword follows
				level.clause, precedesSource = "from", true
			}
		case t.kind == tokenClose && len(outer) > 0:
			outer, level = outer[:len(outer)-1], outer[len(outer)-1]
		case l.isOne(t, "like") && (previous.kind == tokenOpen || previous.kind == tokenComma):
			if source, _ := l.peekRelation(); source == name || strings.HasSuffix(source, "."+name) {
				return true
			}
		case l.isOne(t, "with") && (beginsSource || level.clause != "select" && level.clause != "from"), isComma && level.clause == "with":
			isRecursive := l.skipWord("recursive")
			cte, _ := l.peekRelation()
			level = queryLevel{clause: "with", definesCTE: cte == name, seesCTE: level.seesCTE || isRecursive && cte == name}
		case l.isOne(t, "select", "delete"):
			level.clause = "select"
		case l.isOne(t, "from") && level.clause == "select" && !l.isOne(previous, "distinct"):
			level.clause, precedesSource = "from", true
		case l.isOne(t, "table"):
			precedesSource = !l.isOne(previous, "temp", "temporary")
		case level.clause != "from":
		case l.isOne(t, "where", "group", "order", "window", "for", "returning", "values"):
			level.clause = ""
		default:
			precedesSource = isComma || l.isOne(t, "join")
		}
		if precedesSource {
			source, isCall := l.peekRelation()
			if !isCall && (source == "public."+name || source == name && !level.seesCTE) {
				return true
			}
		}
	}
	return false
}

// peekRelation returns the name that relationName would read, and whether a parenthesis follows it.
func (l *lexer) peekRelation() (name string, isCall bool) {
	ahead := *l
	name = ahead.relationName()
	return name, ahead.next().kind == tokenOpen
}
