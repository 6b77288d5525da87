package ast

import "strings"

// ObjectKind is a kind of things that commands such as DROP name, as SQL writes it, in
// lower case: "table", "materialized view", "column".
type ObjectKind string

// The kinds.
const (
	ObjectTable        ObjectKind = "table"
	ObjectView         ObjectKind = "view"
	ObjectMaterialized ObjectKind = "materialized view"
	ObjectSequence     ObjectKind = "sequence"
	ObjectIndex        ObjectKind = "index"
	ObjectType         ObjectKind = "type"
	ObjectDomain       ObjectKind = "domain"
	ObjectSchema       ObjectKind = "schema"
	ObjectExtension    ObjectKind = "extension"
	ObjectFunction     ObjectKind = "function"
	ObjectProcedure    ObjectKind = "procedure"
	ObjectRoutine      ObjectKind = "routine"
	ObjectAggregate    ObjectKind = "aggregate"
	ObjectTrigger      ObjectKind = "trigger"
	ObjectColumn       ObjectKind = "column"
	ObjectAttribute    ObjectKind = "attribute"
	ObjectConstraint   ObjectKind = "constraint"
	ObjectRole         ObjectKind = "role"
	ObjectDatabase     ObjectKind = "database"
	ObjectPolicy       ObjectKind = "policy"
	ObjectRule         ObjectKind = "rule"
	ObjectCast         ObjectKind = "cast"     // Args has source and target
	ObjectOperator     ObjectKind = "operator" // Args has the operands, one for a prefix operator
	ObjectStatistics   ObjectKind = "statistics"
	ObjectSearchConfig ObjectKind = "text search configuration"
	ObjectDictionary   ObjectKind = "text search dictionary"
	ObjectCollation    ObjectKind = "collation"
	ObjectPublication  ObjectKind = "publication"
	ObjectEventTrigger ObjectKind = "event trigger"
)

// Object names a thing of the database.
type Object struct {
	At
	Kind         ObjectKind
	Schema, Name string // of what is named, or of what Part belongs to
	// Part is the name of a column, an attribute, a constraint, a trigger, a rule or a
	// policy.
	Part string
	// Domain says that a constraint is that of a domain.
	Domain bool
	// Args are the types of a function's arguments; nil with HasArgs false: none were
	// given.
	Args    []TypeName
	HasArgs bool
}

// Drop is DROP for everything that has no command of its own here.
type Drop struct {
	Kind     ObjectKind
	Objects  []Object
	IfExists bool
	Cascade  bool
}

// Rename is ALTER … RENAME.
type Rename struct {
	Object   Object
	To       string
	IfExists bool
}

// SetSchema is ALTER … SET SCHEMA.
type SetSchema struct {
	Object   Object
	To       string
	IfExists bool
}

// SetOwner is ALTER … OWNER TO.
type SetOwner struct {
	Object   Object
	To       Role
	IfExists bool
}

// Comment is COMMENT ON. Text "" removes one.
type Comment struct {
	Object Object
	Text   string
}

func (*Drop) command()      {}
func (*Rename) command()    {}
func (*SetSchema) command() {}
func (*SetOwner) command()  {}
func (*Comment) command()   {}

// Role names a role.
type Role struct {
	At
	// Name is empty with Current, which is CURRENT_USER or CURRENT_ROLE, and with Session, which is SESSION_USER.
	Name             string
	Current, Session bool
	Public           bool
}

// Tag implements Definition.
func (d *Drop) Tag() string { return "DROP " + upper(d.Kind) }

// Tag implements Definition.
func (r *Rename) Tag() string {
	switch r.Object.Kind {
	case ObjectConstraint:
		return "ALTER DOMAIN"
	case ObjectAttribute:
		return "ALTER TYPE"
	}
	return "ALTER " + upper(r.Object.Kind)
}

// Tag implements Definition.
func (s *SetSchema) Tag() string { return "ALTER " + upper(s.Object.Kind) }

// Tag implements Definition.
func (s *SetOwner) Tag() string { return "ALTER " + upper(s.Object.Kind) }

// Tag implements Definition.
func (*Comment) Tag() string { return "COMMENT" }

func upper(k ObjectKind) string { return strings.ToUpper(string(k)) }
