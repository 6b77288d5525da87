package pgdata

import (
	"cmp"
	"sync"
)

// FirstExtensionOID is where the OIDs of what extensions bring begin. Unlike PostgreSQL's they are
// the same in every database, so that values of their types can be read without a catalog. Clients
// take them for users' OIDs, which never count that far.
const FirstExtensionOID OID = 1_000_000_000

// FirstPgvectorOID is where the OIDs of pgvector's objects begin. They have a range of their own,
// because their tables are written from another server than those of PostgreSQL's extensions.
const FirstPgvectorOID = FirstExtensionOID + 100_000

// Pgvector is the name of pgvector in CREATE EXTENSION.
const Pgvector = "vector"

// OfExtension reports whether an OID is of something in an Extension.
func OfExtension(oid OID) bool { return oid >= FirstExtensionOID }

// Extension is what CREATE EXTENSION adds to the catalogs, without the support functions of
// indexes. It must not be changed.
type Extension struct {
	Name, Version string
	Trusted       bool
	Types         []*Type // with their arrays
	// Procs have the extension's name and a dot in front of their Source. That of a function in SQL
	// is its name, that of an aggregate its state function's.
	Procs     []*Proc
	OpClasses []*OpClass
	// functions is set for a placeholder. It has the prefixes of its functions' names.
	functions []string
}

// Description returns the comment of a new extension. PostgreSQL's own words aren't part of the data.
func (x *Extension) Description() string { return x.Name + " extension" }

// PlpgsqlDescription is the comment of the extension that every database has. Old dumps repeat it.
const PlpgsqlDescription = "PL/pgSQL procedural language"

// Proc finds the first function with a source, given without the extension's name; nil if there is none.
func (x *Extension) Proc(source string) *Proc {
	for _, p := range x.Procs {
		if p.Kind == 'f' && p.Source == x.Name+"."+source {
			return p
		}
	}
	return nil
}

type extensionTable struct {
	all       []*Extension
	byName    map[string]*Extension
	types     map[OID]*Type
	procs     map[OID]*Proc
	operators map[string][]*Operator
	casts     map[castKey]*Cast
	owners    map[OID]string
	byOID     map[OID]*Operator
}

var extensionsOnce = sync.OnceValue(func() *extensionTable {
	t := &extensionTable{
		byName: map[string]*Extension{}, types: map[OID]*Type{}, procs: map[OID]*Proc{},
		operators: map[string][]*Operator{}, casts: map[castKey]*Cast{}, owners: map[OID]string{}, byOID: map[OID]*Operator{},
	}
	t.load("extensions")
	t.load("pgvector")
	for _, x := range placeholders {
		t.all, t.byName[x.Name] = append(t.all, x), x
	}
	return t
})

// load adds the extensions whose tables are in a folder.
func (t *extensionTable) load(folder string) {
	lines(folder+"/names", 3, func(l line) {
		x := &Extension{Name: l[0], Version: l[1], Trusted: l.bool(2)}
		t.all, t.byName[x.Name] = append(t.all, x), x
	})
	lines(folder+"/types", 17, func(l line) {
		x, one := t.byName[l[0]], l[1:].dataType()
		x.Types, t.types[one.OID] = append(x.Types, one), one
	})
	lines(folder+"/procs", 17, func(l line) {
		x, p := t.byName[l[0]], l[1:].proc()
		p.Source = x.Name + "." + cmp.Or(p.Source, p.Name)
		x.Procs, t.procs[p.OID] = append(x.Procs, p), p
	})
	lines(folder+"/operators", 11, func(l line) {
		o := l[1:].operator()
		o.Extension, t.byOID[o.OID] = l[0], o
		t.operators[o.Name] = append(t.operators[o.Name], o)
	})
	lines(folder+"/casts", 7, func(l line) {
		c := l[1:].cast()
		t.casts[castKey{c.From, c.To}] = c
	})
	lines(folder+"/opclasses", 6, func(l line) {
		x := t.byName[l[0]]
		x.OpClasses = append(x.OpClasses, l[1:].opClass())
	})
	lines(folder+"/supporttypes", 17, func(l line) { t.types[l.oid(1)], t.owners[l.oid(1)] = l[1:].dataType(), l[0] })
	lines(folder+"/supportprocs", 17, func(l line) { t.procs[l.oid(1)], t.owners[l.oid(1)] = l[1:].proc(), l[0] })
}

// Supported names the extension of a type or function that only indexes use; "" for any other.
func Supported(oid OID) string {
	if !OfExtension(oid) {
		return ""
	}
	return extensionsOnce().owners[oid]
}

// Extensions lists the extensions that the cluster has. The result must not be changed.
func Extensions() []*Extension { return extensionsOnce().all }

// ExtensionNamed finds an extension; nil if the cluster doesn't have it.
func ExtensionNamed(name string) *Extension { return extensionsOnce().byName[name] }

// ExtensionOperators lists the operators of a name in all extensions. The result must not be changed.
func ExtensionOperators(name string) []*Operator { return extensionsOnce().operators[name] }

var unaccentOnce = sync.OnceValue(func() map[rune]string {
	out := map[rune]string{}
	lines("extensions/unaccent", 2, func(l line) { out[rune(l.int(0))] = l[1] })
	return out
})

// Unaccented gives what the extension unaccent makes of a character; ok is false if it stays.
func Unaccented(c rune) (plain string, ok bool) {
	plain, ok = unaccentOnce()[c]
	return plain, ok
}
