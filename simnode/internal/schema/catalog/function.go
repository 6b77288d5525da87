package catalog

import (
	"slices"
	"strings"

	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
)

// Function is a function or procedure that a user made.
type Function struct {
	pgdata.Proc
	Schema   string
	Language string // in lower case
	Body     string
	Written  string      `json:",omitempty"` // an Atomic body before its names were bound
	Owner    string      // a role, as in Table
	Settings []string    `json:",omitempty"` // of SET in its definition, as name=value
	Path     []string    // the search path by which it was made
	Tables   []ViewTable `json:",omitempty"` // that an Atomic body names, as they were then
	Comment  string      `json:",omitempty"`
	ACL      ACL         `json:",omitzero"`
	// BoundName qualifies the arguments in an Atomic body. It is the function's name when the body was bound.
	BoundName string `json:",omitempty"`
	// Atomic says that the body is SQL's own BEGIN ATOMIC or RETURN: names in it mean what
	// they meant when it was made.
	Atomic    bool    `json:",omitempty"`
	Return    bool    `json:",omitempty"` // the body was written as RETURN
	Definer   bool    `json:",omitempty"` // SECURITY DEFINER
	Leakproof bool    `json:",omitempty"`
	Parallel  byte    `json:",omitempty"` // s, r, u; 0 is u
	Cost      float32 `json:",omitempty"` // 0 is 100
	Rows      float32 `json:",omitempty"` // 0 is 1000 for one that returns a set
	// Aggregate says how an aggregate computes.
	Aggregate *Aggregate `json:",omitempty"`

	home uint32 // OID of its Functions
}

// Aggregate is what CREATE AGGREGATE says of an aggregate.
type Aggregate struct {
	Transition uint32 // OID of the state function
	Final      uint32 `json:",omitempty"`
	State      uint32 // type of the state
	Initial    *string
	FinalExtra bool `json:",omitempty"`
}

// Current reports whether the function is still as r sees it.
func (f *Function) Current(r Reader) bool {
	if slices.Contains(AuroraFunctions(r), f) {
		return true
	}
	rel, ok := r.RelationByOID(f.home)
	return ok && rel.Functions != nil && slices.Contains(rel.Functions.All, f)
}

// Functions are all functions of one name in a schema: they are stored together, so that
// a call finds them by one look.
type Functions struct {
	OID          uint32
	Schema, Name string
	All          []*Function
}

// Relation is the functions' row in the system table.
func (f *Functions) Relation() *Relation {
	return &Relation{OID: f.OID, Schema: f.Schema, Name: f.Name, Kind: KindFunctions, Functions: f}
}

// seal ties the functions to their row.
func (f *Functions) seal() {
	for _, one := range f.All {
		one.home = f.OID
	}
}

// FunctionByOID finds a function that a user made by its OID.
func FunctionByOID(r Reader, oid uint32) (*Function, bool) {
	if found := auroraFunction(r, func(f *Function) bool { return f.OID == oid }); found != nil {
		return found[0], true
	}
	// The first function of a name usually draws its OID just before the descriptor does.
	if rel, ok := r.RelationByOID(oid + 1); ok && rel.Functions != nil && rel.Functions.All[0].OID == oid {
		return rel.Functions.All[0], true
	}
	for _, rel := range OfKind(r, KindFunctions) {
		for _, f := range rel.Functions.All {
			if f.OID == oid {
				return f, true
			}
		}
	}
	return nil, false
}

// FindFunctions lists the functions that a name can mean, along the path.
func FindFunctions(r Reader, path Path, schema, name string) []*Function {
	if home, oid := bound(schema); oid != 0 {
		return boundFunction(r, home, name, oid)
	}
	if schema != "" {
		return functionsIn(r, path.schema(schema), name)
	}
	var out []*Function
	for _, schema := range path.schemas() {
		if !IsTemporary(schema) { // as in PostgreSQL: only pg_temp.f() finds those
			out = append(out, functionsIn(r, schema, name)...)
		}
	}
	return out
}

func functionsIn(r Reader, schema, name string) []*Function {
	rel, ok := r.RelationByName(Space(schema, KindFunctions), name)
	switch {
	case ok:
		return rel.Functions.All
	case schema == SchemaCatalog:
		return auroraFunction(r, func(f *Function) bool { return f.Name == name })
	default:
		return nil
	}
}

// IsBuiltin reports whether the function stands for one that PostgreSQL brings along, and has no descriptor.
func (f *Function) IsBuiltin() bool { return f.OID < FirstUserOID && pgdata.ProcByOID(f.OID) != nil }

// ConstructsRange reports whether the function came with a range type, and goes with it.
func (f *Function) ConstructsRange() bool { return strings.Contains(f.Source, "range_constructor") }

// Native is the Language of a function whose code a managed service has.
const Native = "internal"

// Unwritten begins the Source of a function that has no code: a call ends with 0A000.
const Unwritten = "unwritten."

// OperatorName names an operator as SQL finds it. That of an extension is in its function's schema.
func (c Classes) OperatorName(name string, function uint32) string {
	if function >= FirstUserOID {
		if f, ok := FunctionByOID(c.Reader, function); ok && !slices.Contains(c.Path.schemas(), f.Schema) {
			return "OPERATOR(" + c.Quote(f.Schema) + "." + name + ")"
		}
	}
	return name
}

// InputNames returns the names of the parameters for input; nil if none has one.
func (f *Function) InputNames() []string {
	if f.Modes == "" {
		return f.Names
	}
	var out []string
	for i, name := range f.Names {
		if m := f.Modes[i]; m == 'i' || m == 'b' || m == 'v' {
			out = append(out, name)
		}
	}
	return out
}

// Setting returns the value that the function's definition gives to a setting, "" for none.
func (f *Function) Setting(name string) string {
	for _, s := range f.Settings {
		if value, ok := strings.CutPrefix(s, name+"="); ok {
			return value
		}
	}
	return ""
}
