package record

import (
	"slices"
	"strconv"
	"strings"

	"github.com/anywriter/anywriter/simnode/hook"
)

// Target is a command with its table, such as "insert into" and "orders". The table has no schema.
type Target struct{ Command, Table string }

// String gives a text such as "insert into orders". It has none of the statement's values.
func (t Target) String() string { return strings.TrimSpace(t.Command + " " + t.Table) }

// Is reports whether the target is a table, which may have a schema.
func (t Target) Is(table string) bool { return t.Table == bareName(table) }

// WriteTargets returns what the text of a statement inserts into, updates and deletes from.
func WriteTargets(sql string) (targets []Target) {
	tokens := Words(sql)
	for i := 0; i+2 < len(tokens); i++ {
		switch command := tokens[i] + " " + tokens[i+1]; {
		case command == "insert into", command == "merge into", command == "delete from":
			targets = append(targets, Target{command, nameAt(tokens[i+2:])})
		case tokens[i] == "update" && (i == 0 || slices.Contains([]string{"(", ")", ";"}, tokens[i-1])):
			targets = append(targets, Target{"update", nameAt(tokens[i+1:])})
		}
	}
	return targets
}

// TargetOf returns a statement's last write target. Without one it returns the first command, and the
// first table that is read.
func TargetOf(sql string) Target {
	if targets := WriteTargets(sql); targets != nil {
		return targets[len(targets)-1]
	}
	tokens := Words(sql)
	for i := 0; i+1 < len(tokens); i++ {
		if name := nameAt(tokens[i+1:]); tokens[i] == "from" && name != "" {
			return Target{"select from", name}
		}
	}
	return Target{Command: nameAt(tokens)}
}

// nameAt returns the last part of the name with which some tokens begin, or "".
func nameAt(tokens []string) string {
	if len(tokens) > 1 && tokens[0] == "only" {
		tokens = tokens[1:]
	}
	for len(tokens) > 2 && tokens[1] == "." {
		tokens = tokens[2:]
	}
	if len(tokens) == 0 || strings.IndexAny(tokens[0], "'($0123456789") == 0 {
		return ""
	}
	return tokens[0]
}

// AssignedValue returns the parameter that a statement assigns to a column, if it assigns only that.
func (s *Statement) AssignedValue(column string) (hook.Value, bool) {
	tokens := append(Words(s.SQL), ";")
	for i := 1; i+3 < len(tokens); i++ {
		isAssignment := (tokens[i-1] == "set" || tokens[i-1] == ",") && tokens[i] == strings.ToLower(column) && tokens[i+1] == "="
		if !isAssignment || !slices.Contains([]string{",", ";", "where", "returning"}, tokens[i+3]) {
			continue
		}
		number, isParameter := strings.CutPrefix(tokens[i+2], "$")
		if n, _ := strconv.Atoi(number); isParameter && n >= 1 && n <= len(s.Args) {
			return s.Args[n-1], true
		}
	}
	return hook.Value{}, false
}
