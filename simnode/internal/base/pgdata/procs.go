package pgdata

import "sync"

// Proc is a row of pg_proc: a function, a procedure, an aggregate or a window function.
type Proc struct {
	OID        OID
	Name       string
	Kind       byte // prokind: f function, a aggregate, w window function, p procedure
	Result     OID
	ReturnsSet bool
	Variadic   OID // the element type of the last argument, 0 if it isn't VARIADIC
	Strict     bool
	Volatility byte // i immutable, s stable, v volatile
	Args       []OID
	// AllArgs, Modes and Names describe all parameters, those for output too, if there
	// are any or they have names: i, o, b both, v variadic, t column of a table.
	AllArgs []OID
	Modes   string
	Names   []string
	// Defaults are SQL expressions for the last arguments.
	Defaults []string
	// Source is prosrc: for a function written in C its symbol there, which says what
	// it computes. Two functions with one Source compute the same.
	Source string
	// AggregateKind of an aggregate: n normal, o ordered set, h hypothetical set.
	AggregateKind byte
	// Direct is how many arguments of an ordered-set aggregate stand in the
	// parentheses.
	Direct int
	// Since is the version that has added a built-in function, 0 if 15 has it.
	Since Version `json:"-"`
}

type procTable struct {
	all    []*Proc
	byOID  map[OID]*Proc
	byName map[string][]*Proc
}

var procsOnce = sync.OnceValue(func() *procTable {
	t := &procTable{byOID: map[OID]*Proc{}, byName: map[string][]*Proc{}}
	lines("procs", 16, func(l line) {
		p := l.proc()
		t.all = append(t.all, p)
		t.byOID[p.OID] = p
		t.byName[p.Name] = append(t.byName[p.Name], p)
	})
	return t
})

func (l line) proc() *Proc {
	p := &Proc{
		OID: l.oid(0), Name: l[1], Kind: l.letter(2), Result: l.oid(3), ReturnsSet: l.bool(4),
		Variadic: l.oid(5), Strict: l.bool(6), Volatility: l.letter(7), Args: l.oids(8), AllArgs: l.oids(9),
		Modes: l[10], Names: l.words(11), Source: l[13], AggregateKind: l.letter(14), Direct: l.int(15),
	}
	if l[12] != "" {
		p.Defaults = splitDefaults(l[12])
	}
	return p
}

// splitDefaults takes a list of expressions apart at the commas outside quotes.
func splitDefaults(text string) []string {
	var out []string
	begin, quoted := 0, false
	for i := range len(text) {
		switch {
		case text[i] == '\'':
			quoted = !quoted
		case text[i] == ',' && !quoted:
			out = append(out, text[begin:i])
			begin = i + 2
		}
	}
	return append(out, text[begin:])
}

// Procs lists all functions by OID. The result must not be changed.
func Procs() []*Proc { return procsOnce().all }

// ProcByOID finds a function, those of extensions and of later versions too; nil if there is none.
func ProcByOID(oid OID) *Proc {
	if OfExtension(oid) {
		return extensionsOnce().procs[oid]
	}
	if p := procsOnce().byOID[oid]; p != nil {
		return p
	}
	return laterOnce().byOID[oid]
}

// ProcsNamed lists the functions of a name in PostgreSQL 15; nil if there are none. The result
// must not be changed.
func ProcsNamed(name string) []*Proc { return procsOnce().byName[name] }

// Operator is a row of pg_operator.
type Operator struct {
	OID                 OID
	Name                string
	Left, Right, Result OID // Left is 0 for a prefix operator
	Proc                OID
	Commutator, Negator OID
	Hashes, Merges      bool
	Extension           string // that brings it, "" for PostgreSQL's own
}

type operatorTable struct {
	byOID  map[OID]*Operator
	byName map[string][]*Operator
}

var operatorsOnce = sync.OnceValue(func() *operatorTable {
	t := &operatorTable{byOID: map[OID]*Operator{}, byName: map[string][]*Operator{}}
	lines("operators", 10, func(l line) {
		o := l.operator()
		t.byOID[o.OID] = o
		t.byName[o.Name] = append(t.byName[o.Name], o)
	})
	return t
})

func (l line) operator() *Operator {
	return &Operator{
		OID: l.oid(0), Name: l[1], Left: l.oid(2), Right: l.oid(3), Result: l.oid(4), Proc: l.oid(5),
		Commutator: l.oid(6), Negator: l.oid(7), Hashes: l.bool(8), Merges: l.bool(9),
	}
}

// OperatorByOID finds an operator; nil if PostgreSQL has none.
func OperatorByOID(oid OID) *Operator {
	if OfExtension(oid) {
		return extensionsOnce().byOID[oid]
	}
	return operatorsOnce().byOID[oid]
}

// OperatorsNamed lists the operators of a name; nil if there are none. The result must
// not be changed.
func OperatorsNamed(name string) []*Operator { return operatorsOnce().byName[name] }

// Cast is a row of pg_cast.
type Cast struct {
	OID      OID
	From, To OID
	Proc     OID  // 0 if the method isn't f
	Context  byte // i implicit, a assignment, e explicit
	Method   byte // f function, i through the text form, b the same bytes
}

type castKey struct{ from, to OID }

type castTable struct {
	all    []*Cast
	byPair map[castKey]*Cast
}

var castsOnce = sync.OnceValue(func() *castTable {
	t := &castTable{byPair: map[castKey]*Cast{}}
	lines("casts", 6, func(l line) {
		c := l.cast()
		t.all = append(t.all, c)
		t.byPair[castKey{c.From, c.To}] = c
	})
	return t
})

func (l line) cast() *Cast {
	return &Cast{OID: l.oid(0), From: l.oid(1), To: l.oid(2), Proc: l.oid(3), Context: l.letter(4), Method: l.letter(5)}
}

// Casts lists all casts by OID. The result must not be changed.
func Casts() []*Cast { return castsOnce().all }

// FindCast finds the cast between two types, those of extensions too; nil if there is none.
func FindCast(from, to OID) *Cast {
	if OfExtension(from) || OfExtension(to) {
		return extensionsOnce().casts[castKey{from, to}]
	}
	return castsOnce().byPair[castKey{from, to}]
}
