package catalog

import (
	"fmt"
	"slices"
	"strings"

	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// Class says what an Entry describes, as messages call it.
type Class string

// The classes.
const (
	ClassStatistics  Class = "statistics object"  // OIDs has the table, Options the kinds, Keys the keys
	ClassPublication Class = "publication"        // OIDs has the tables, Options name=value, with all=true for all tables
	ClassCast        Class = "cast"               // OIDs has source, target and function, 0 for INOUT; Options the letter of the context
	ClassMembership  Class = "membership"         // OIDs has the member, Memberships its roles
	ClassSettings    Class = "settings"           // OIDs has the database and the role, 0 for all; Options has name=value
	ClassDatabase    Class = "database"           // Options has OptionTemplate and its kin
	ClassRowCount    Class = "row count"          // OIDs has the table, Options the rows that ANALYZE has counted
	ClassDefaultACL  Class = "default privileges" // OIDs has the role and the schema, 0 for all; Options the kind

	// ClassBuiltinACL has in OIDs a built-in function, and in ACL what GRANT and REVOKE have made of its privileges.
	ClassBuiltinACL Class = "privileges on function"

	ClassConfiguration Class = "text search configuration" // Mappings has its dictionaries, in their order
	ClassCollation     Class = "collation"                 // of ICU; Options has locale and deterministic
	ClassDictionary    Class = "text search dictionary"    // Options has the template, then name=value

	// ClassOperator has in OIDs the left and right operand, the function, the result, and the
	// estimators for restrictions and joins; 0 for none. Options has name, commutator, negator,
	// hashes and merges.
	ClassOperator Class = "operator"
	// ClassOverloads has in OIDs the operators of one name in all schemas, including dropped ones,
	// so that an expression need not look through the catalog.
	ClassOverloads Class = "operators named"

	ClassEventTrigger Class = "event trigger" // OIDs has the function; Options has event and enabled, Tags the filter
	// ClassEventsUsed has one entry from the first event trigger on, so that a command of DDL
	// need not look through a catalog that has none.
	ClassEventsUsed Class = "use of event triggers"

	ClassJob      Class = "job"         // of a managed service; Options has the service's record of it
	ClassIdentity Class = "IAM mapping" // OIDs has the role and the grantor, Options the identity
)

// Entry is a small descriptor that holds no rows.
type Entry struct {
	OID          uint32
	Class        Class
	Schema, Name string           // Schema is "" for most classes
	Owner        string           `json:",omitempty"`
	Comment      string           `json:",omitempty"`
	OIDs         []uint32         `json:",omitempty"`
	Options      []string         `json:",omitempty"`
	Tags         []string         `json:",omitempty"`
	Mappings     []pgdata.Mapping `json:",omitempty"`
	Memberships  []Membership     `json:",omitempty"`
	Keys         *View            `json:",omitempty"`
	ACL          ACL              `json:",omitzero"`
	// TargetPlusOne is the target of extended statistics, shifted so that 0 is the default, -1.
	TargetPlusOne int32 `json:",omitempty"`
	// ServerVersion is the version of a database, the same in the whole cluster. 0 means 15.
	ServerVersion pgdata.Version `json:",omitempty"`
}

// Relation is the entry's row in the system table.
func (e *Entry) Relation() *Relation {
	return &Relation{OID: e.OID, Schema: e.Schema, Name: string(e.Class) + " " + e.Name, Kind: KindEntry, Entry: e}
}

// FindEntry returns a copy of an entry, or a new one with OID 0 if there is none. The parts of
// key make its name.
func FindEntry(r Reader, class Class, schema string, key ...any) *Entry {
	e := Entry{Class: class, Schema: schema, Name: fmt.Sprint(key...)}
	if rel, ok := r.RelationByName(e.Relation().Key()); ok {
		e = *rel.Entry
		e.OIDs, e.Options, e.Memberships = slices.Clone(e.OIDs), slices.Clone(e.Options), slices.Clone(e.Memberships)
	}
	return &e
}

// SetOption returns a copy of a list of name=value with one option set, or removed if it is
// only a name.
func SetOption(list []string, option string) []string {
	name, _, set := strings.Cut(option, "=")
	list = slices.DeleteFunc(slices.Clone(list), func(have string) bool { return strings.HasPrefix(have, name+"=") })
	if set {
		list = append(list, option)
	}
	return list
}

// SessionDefaults returns the settings, as name=value, with which a role's sessions in a database
// begin. Later ones override earlier ones.
func SessionDefaults(r Reader, database, role uint32) []string {
	var out []string
	for _, key := range [][]any{{0, 0}, {database, 0}, {0, role}, {database, role}} {
		out = append(out, FindEntry(r, ClassSettings, "", key...).Options...)
	}
	return out
}

// Option returns the value of an option in a list of name=value, "" if it is absent.
func Option(list []string, name string) string {
	for _, option := range list {
		if value, ok := strings.CutPrefix(option, name+"="); ok {
			return value
		}
	}
	return ""
}

// IsOn reports whether a list of name=value has a boolean option that is true.
func IsOn(list []string, name string) bool {
	d, _ := types.ParseText(types.Bool, types.NoTypmod, Option(list, name))
	return d == true
}

// EventTriggers returns the event triggers in the order in which they fire, that of their names.
func EventTriggers(r Reader) (out []*Entry) {
	if FindEntry(r, ClassEventsUsed, "").OID == 0 {
		return nil
	}
	out = Entries(r, ClassEventTrigger)
	slices.SortFunc(out, func(a, b *Entry) int { return strings.Compare(a.Name, b.Name) })
	return out
}
