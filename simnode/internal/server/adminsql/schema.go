package adminsql

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
)

// Schema is what the schema simnode has.
type Schema struct {
	Functions []Function
	Views     []View
}

// View is a view whose rows are made for each statement.
type View struct {
	Name string
	// Columns has a name and a type for each, such as "node integer".
	Columns []string
	Rows    func() [][]any
}

// Function is a function in SQL. Several may have one name.
type Function struct {
	Name string
	// Params has a name, a type and perhaps a default for each, such as "times bigint = 1". Only
	// one whose default is null takes NULL.
	Params []string
	// Returns is the type of the result; "" is void.
	Returns string
	// Plan checks the arguments and says what the call does.
	Plan func(*Args) Action
}

// Action is what a call does.
type Action struct {
	// Do runs on a goroutine of its own, since it may wait for sessions to end.
	Do   func(context.Context) (result string, err error)
	When When
}

// When says when an Action is carried out. One that reaches the caller's own connection waits until
// the client has its answer, and so do the later calls of the same exchange.
type When uint8

// The times of an Action.
const (
	AtOnce When = iota
	// AfterAnswer: the session takes its next message when the Action is done.
	AfterAnswer
	// AfterHangUp: the connection is closed first, since a reset could destroy the answer.
	AfterHangUp
	// Meanwhile: after the answer, while the session goes on.
	Meanwhile
)

// Args is the arguments of a call. Its methods give the zero value for NULL.
type Args struct {
	// Caller is the number of the node on which the call runs.
	Caller int

	values map[string]json.RawMessage
	err    error
}

// Refuse ends the call with 22023 instead of carrying out its Action. The first refusal counts.
func (a *Args) Refuse(format string, args ...any) {
	if a.err == nil {
		a.err = sqlerr.New("22023", format, args...)
	}
}

// Has reports whether the function has such a parameter, and the argument isn't NULL.
func (a *Args) Has(name string) bool {
	return a.values[name] != nil && string(a.values[name]) != "null"
}

func arg[T any](a *Args, name string) (value T) {
	if a.Has(name) && json.Unmarshal(a.values[name], &value) != nil {
		a.Refuse("the argument %s is %s, which is out of range", name, a.values[name])
	}
	return value
}

// Int returns a number of 32 bits.
func (a *Args) Int(name string) int { return int(arg[int32](a, name)) }

// Float returns a finite number.
func (a *Args) Float(name string) float64 { return arg[float64](a, name) }

// Bool returns a truth value.
func (a *Args) Bool(name string) bool { return arg[bool](a, name) }

// Text returns a text, or any other value as JSON writes it.
func (a *Args) Text(name string) string {
	if raw := a.values[name]; a.Has(name) && raw[0] != '"' {
		return string(raw)
	}
	return arg[string](a, name)
}

// Duration returns an interval of 0 to a year.
func (a *Args) Duration(name string) time.Duration {
	const yearSeconds = 366 * 24 * 60 * 60
	seconds := a.Float(name)
	if seconds < 0 || seconds > yearSeconds {
		a.Refuse("the argument %s must be between 0 and a year, got %v seconds", name, seconds)
		return 0
	}
	return time.Duration(seconds * float64(time.Second)).Round(time.Microsecond)
}

// read takes the arguments that the body of f has sent.
func (f *Function) read(sent string, caller int) *Args {
	a := &Args{Caller: caller}
	a.err = json.Unmarshal([]byte(sent), &a.values)
	for _, param := range f.Params {
		if name, _, _ := strings.Cut(param, " "); !a.Has(name) && !strings.HasSuffix(param, "= null") {
			a.err = sqlerr.New("22004", "the argument %s of simnode.%s is null", name, f.Name)
		}
	}
	return a
}

// definition is the SQL that makes the schema. Its objects call out by set_config, with a name that
// Session.call knows.
func (s *Schema) definition() string {
	var sql strings.Builder
	sql.WriteString("create schema simnode;")
	for i, f := range s.Functions {
		var pairs []string
		for n, param := range f.Params {
			words, value := strings.Fields(param), fmt.Sprintf("$%d", n+1)
			if words[1] == "interval" {
				value = "extract(epoch from " + value + ")"
			}
			pairs = append(pairs, "'"+words[0]+"', "+value)
		}
		body, returns := fmt.Sprintf("set_config('call.%d', json_build_object(%s)::text, true)", i, strings.Join(pairs, ", ")), "void"
		if f.Returns != "" {
			body, returns = "nullif("+body+", '')::"+f.Returns, f.Returns
		}
		fmt.Fprintf(&sql, "create function simnode.%s(%s) returns %s language sql as $$ select %s $$;",
			f.Name, strings.Join(f.Params, ", "), returns, body)
	}
	for i, v := range s.Views {
		fmt.Fprintf(&sql, "create view simnode.%s as select * from json_to_recordset(set_config('view.%d', '', true)::json) as v (%s);",
			v.Name, i, strings.Join(v.Columns, ", "))
	}
	return sql.String()
}

// json gives the rows as json_to_recordset reads them.
func (v *View) json() (string, error) {
	records := []map[string]any{}
	for _, row := range v.Rows() {
		record := map[string]any{}
		for i, column := range v.Columns {
			name, _, _ := strings.Cut(column, " ")
			record[name] = row[i]
		}
		records = append(records, record)
	}
	text, err := json.Marshal(records)
	return string(text), err
}
