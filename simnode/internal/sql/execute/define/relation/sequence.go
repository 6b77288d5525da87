package relation

import (
	"cmp"
	"strconv"
	"strings"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/schema/sequence"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/analyze"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// CreateSequence carries out CREATE SEQUENCE.
func (c *Command) CreateSequence(n *ast.CreateSequence) error {
	schema, err := c.schemaFor(n.Sequence, &n.Persistence)
	if err != nil {
		return sqlerr.Unplaced(err)
	}
	s := &catalog.Sequence{Schema: schema, Name: n.Sequence.Name, Type: types.Int8, Increment: 1, Owner: c.Env.User, ACL: c.InitialACL('S', schema)}
	if _, taken := c.Tx.RelationByName(schema, s.Name); taken && n.IfNotExists {
		c.Env.Tell(sqlerr.New("42P07", "relation \"%s\" already exists, skipping", s.Name))
		return nil
	}
	o, err := c.sequenceOptions(s, n.Options, "sequence")
	if err != nil {
		return err
	}

	s.Unlogged = n.Unlogged
	if _, taken := c.Tx.RelationByName(schema, s.Name); taken {
		return catalog.Duplicate(s.Name)
	}
	if s.OID, err = c.NextOID(); err != nil {
		return err
	}
	if err := c.own(s, o.owner); err != nil {
		return err
	}
	if err := c.beginSequence(s, o); err != nil {
		return err
	}
	return c.Tx.CreateSequence(c.Ctx, s)
}

// beginSequence sets the first value of a new sequence, which has its OID.
func (c *Command) beginSequence(s *catalog.Sequence, o sequenceChange) error {
	s.Base = o.first(s)
	c.Env.Sequences.Create(s)
	return sequence.Within(s, s.Base)
}

// AlterSequence carries out ALTER SEQUENCE.
func (c *Command) AlterSequence(n *ast.AlterSequence) error {
	s, err := catalog.FindSequence(c.Tx, c.Env.Path, n.Sequence.Schema, n.Sequence.Name)
	if err != nil {
		if n.IfExists && c.Skips(err) {
			return nil
		}
		if n.Sequence.Schema != "" {
			err = cmp.Or(catalog.CheckSchema(c.Tx, n.Sequence.Schema), err)
		}
		return sqlerr.Unplaced(err)
	}
	return c.changeSequence(s, n.Options, "sequence")
}

// changeSequence applies options to a sequence that may be in use, and goes on behind its
// last value.
func (c *Command) changeSequence(old *catalog.Sequence, options []ast.SequenceOption, what string) error {
	s := *old
	o, err := c.sequenceOptions(&s, options, what)
	if err != nil {
		return err
	}
	if c.Env.Sequences == nil {
		return sqlerr.Unsupported("DDL in this context")
	}
	switch {
	case o.restart != "":
		err = c.Env.Sequences.Restart(&s, o.first(&s))
	case len(options) > 1 || o.owner == nil:
		err = c.Env.Sequences.Alter(c.Ctx, &s)
	}
	if err != nil {
		return err
	}
	if len(o.owner) > 0 {
		if err := c.own(&s, o.owner); err != nil {
			return err
		}
	}
	return c.Tx.ReplaceSequence(c.Ctx, &s)
}

// sequenceChange is what options say beside the sequence's own fields.
type sequenceChange struct {
	restart string // a number, or start; "" for none
	owner   []string
}

// first gives the value at which a sequence begins or restarts.
func (o sequenceChange) first(s *catalog.Sequence) int64 {
	if n, err := strconv.ParseInt(o.restart, 10, 64); err == nil {
		return n
	}
	return s.Start
}

// sequenceOptions applies options to a sequence. One with Min and Max 0 is new. what is
// sequence or identity column.
func (c *Command) sequenceOptions(s *catalog.Sequence, options []ast.SequenceOption, what string) (sequenceChange, error) {
	var out sequenceChange
	given := map[string]*ast.SequenceOption{}
	for i := range options {
		o := &options[i]
		if given[o.Name] != nil {
			return out, sqlerr.New("42601", "conflicting or redundant options").At(o.Position())
		}
		given[o.Name] = o
		switch o.Name {
		case "restart":
			if out.restart = o.Value; o.Value == "" {
				out.restart = "start"
			}
		case "owned_by":
			out.owner = o.Names
		case "logged", "unlogged":
			if what == "sequence" {
				return out, sqlerr.New("42601", "invalid sequence option %s", strings.ToUpper(o.Name)).At(o.Position())
			}
			s.Unlogged = o.Name == "unlogged"
		case "sequence_name":
			if what == "sequence" {
				return out, sqlerr.New("42601", "invalid sequence option SEQUENCE NAME").At(o.Position())
			}
			s.Name = o.Names[len(o.Names)-1]
		}
	}
	created := s.Min == 0 && s.Max == 0
	resetMin, resetMax := created, created
	if o := given["as"]; o != nil {
		oid, _, err := analyze.Type(c.Meaning(), o.Type)
		if err != nil {
			return out, err
		}
		if oid != types.Int2 && oid != types.Int4 && oid != types.Int8 {
			if what != "sequence" {
				return out, sqlerr.New("22023", "identity column type must be smallint, integer, or bigint")
			}
			return out, sqlerr.New("22023", "sequence type must be smallint, integer, or bigint")
		}
		resetMax = resetMax || s.Max == maxOf(s.Type)
		resetMin = resetMin || s.Min == -maxOf(s.Type)-1
		s.Type = oid
	}
	return out, sequenceBounds(s, given, resetMin, resetMax, created)
}

// sequenceBounds sets the numbers of a sequence and checks that they fit together.
func sequenceBounds(s *catalog.Sequence, given map[string]*ast.SequenceOption, resetMin, resetMax, created bool) error {
	number := func(name string) (int64, bool) {
		o := given[name]
		if o == nil {
			return 0, false
		}
		n, err := strconv.ParseInt(o.Value, 10, 64)
		return n, err == nil
	}
	if n, ok := number("increment"); ok {
		if s.Increment = n; n == 0 {
			return sqlerr.New("22023", "INCREMENT must not be zero")
		}
	}
	if o := given["cycle"]; o != nil {
		s.Cycle = o.Value != "false"
	}
	high, low := maxOf(s.Type), -maxOf(s.Type)-1
	if n, ok := number("maxvalue"); ok {
		s.Max = n
	} else if given["maxvalue"] != nil || resetMax {
		if s.Max = high; s.Increment < 0 {
			s.Max = -1
		}
	}
	if n, ok := number("minvalue"); ok {
		s.Min = n
	} else if given["minvalue"] != nil || resetMin {
		if s.Min = 1; s.Increment < 0 {
			s.Min = low
		}
	}
	typeName := types.FormatType(s.Type, types.NoTypmod)
	switch {
	case s.Max > high || s.Max < low:
		return sqlerr.New("22023", "MAXVALUE (%d) is out of range for sequence data type %s", s.Max, typeName)
	case s.Min > high || s.Min < low:
		return sqlerr.New("22023", "MINVALUE (%d) is out of range for sequence data type %s", s.Min, typeName)
	case s.Min >= s.Max:
		return sqlerr.New("22023", "MINVALUE (%d) must be less than MAXVALUE (%d)", s.Min, s.Max)
	}
	if n, ok := number("start"); ok {
		s.Start = n
	} else if created {
		if s.Start = s.Min; s.Increment < 0 {
			s.Start = s.Max
		}
	}
	switch n, ok := number("cache"); {
	case s.Start < s.Min:
		return sqlerr.New("22023", "START value (%d) cannot be less than MINVALUE (%d)", s.Start, s.Min)
	case s.Start > s.Max:
		return sqlerr.New("22023", "START value (%d) cannot be greater than MAXVALUE (%d)", s.Start, s.Max)
	case ok && n <= 0:
		return sqlerr.New("22023", "CACHE (%d) must be greater than zero", n)
	case ok:
		s.Cache = n
	}
	return nil
}

// own ties a sequence to a column, or to none. Nil changes nothing.
func (c *Command) own(s *catalog.Sequence, column []string) error {
	switch {
	case column == nil:
		return nil
	case len(column) == 1 && column[0] != "none":
		return sqlerr.New("42601", "invalid OWNED BY option").WithHint("Specify OWNED BY table.column or OWNED BY NONE.")
	}
	if s.OwnedByTable != 0 {
		if rel, ok := c.Tx.RelationByOID(s.OwnedByTable); ok && s.OwnedByColumn < len(rel.Table.Columns) &&
			rel.Table.Columns[s.OwnedByColumn].Identity != 0 && rel.Table.Columns[s.OwnedByColumn].Serial == s.OID {
			return sqlerr.New("0A000", "cannot change ownership of identity sequence").
				WithDetail("Sequence \"%s\" is linked to table \"%s\".", s.Name, rel.Name)
		}
	}
	if len(column) == 1 {
		s.OwnedByTable, s.OwnedByColumn = 0, 0
		return nil
	}
	last := len(column) - 1
	name := ast.TableName{Name: column[last-1], Schema: strings.Join(column[:last-1], ".")}
	t, err := c.FindTable(name)
	if err != nil {
		return sqlerr.Unplaced(err)
	}
	if t.Kind() != catalog.KindTable && t.Kind() != catalog.KindPartitioned {
		return sqlerr.New("42809", "sequence cannot be owned by relation \"%s\"", t.Name).
			WithDetail("This operation is not supported for %ss.", t.Kind())
	}
	if c.RoleOID(t.Owner) != c.RoleOID(s.Owner) {
		return sqlerr.New("55000", "sequence must have same owner as table it is linked to")
	}
	if t.Schema != s.Schema {
		return sqlerr.New("55000", "sequence must be in same schema as table it is linked to")
	}
	i, ok := t.Column(column[last])
	if !ok {
		return sqlerr.New("42703", "column \"%s\" of relation \"%s\" does not exist", column[last], t.Name)
	}
	s.OwnedByTable, s.OwnedByColumn = t.OID, i
	return nil
}

// addSequence makes the sequence of a serial or identity column, and ties the column to it.
func (d *draft) addSequence(i int, options []ast.SequenceOption) error {
	if err := d.User().RequireSchema(d.Schema, "C"); err != nil {
		return err
	}
	oid, err := d.NextOID()
	if err != nil {
		return err
	}
	column := &d.Columns[i]
	taken := func(name string) bool {
		for _, s := range d.sequences {
			if s.Name == name {
				return true
			}
		}
		return name == d.Name
	}
	s := &catalog.Sequence{
		Unlogged: d.Unlogged,
		OID:      oid, Schema: d.Schema, Name: catalog.ChooseName(d.Tx, d.Schema, d.Name, column.Name, "seq", taken),
		Type: column.Type, Increment: 1,
		OwnedByTable: d.OID, OwnedByColumn: i, Owner: d.Owner, ACL: d.InitialACL('S', d.Schema),
	}
	o, err := d.sequenceOptions(s, options, "identity column")
	if err != nil {
		return err
	}
	column.Serial = oid
	d.sequences = append(d.sequences, s)
	return d.beginSequence(s, o)
}

// storeSequences stores the new sequences as they are now, so that an expression can name them.
func (d *draft) storeSequences() error {
	for _, s := range d.sequences {
		var err error
		stored := *s
		switch rel, ok := d.Tx.RelationByOID(s.OID); {
		case !ok:
			err = d.Tx.CreateSequence(d.Ctx, &stored)
		case rel.Sequence.OwnedByColumn != s.OwnedByColumn: // inherited columns have come before it
			err = d.Tx.ReplaceSequence(d.Ctx, &stored)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func maxOf(t types.OID) int64 {
	switch t {
	case types.Int2:
		return 1<<15 - 1
	case types.Int4:
		return 1<<31 - 1
	default:
		return 1<<63 - 1
	}
}

// addIdentity makes an identity column of one that is there.
func (d *draft) addIdentity(i int, n *ast.Identity) error {
	column := &d.Columns[i]
	switch column.Type {
	case types.Int2, types.Int4, types.Int8:
	default:
		return sqlerr.New("22023", "identity column type must be smallint, integer, or bigint")
	}
	if column.Identity = 'd'; n.Always {
		column.Identity = 'a'
	}
	return d.addSequence(i, n.Options)
}

// alterAsTable carries out the commands that ALTER SEQUENCE shares with ALTER TABLE.
func (c *Command) alterAsTable(rel *catalog.Relation, commands []ast.AlterCommand) (err error) {
	s := *rel.Sequence
	for _, a := range commands {
		switch a.Action {
		case ast.SetLogged, ast.SetUnlogged:
			s.Unlogged = a.Action == ast.SetUnlogged
		case ast.ChangeOwner:
			if s.Owner, err = c.OwnerName(a.Owner); err != nil {
				return err
			}
			s.ACL = s.ACL.OwnedBy(c.RoleOID(s.Owner))
			if s.OwnedByTable != 0 && c.RoleOID(s.Owner) != c.RoleOID(rel.Sequence.Owner) {
				return sqlerr.New("0A000", "cannot change owner of sequence \"%s\"", s.Name)
			}
		default:
			return wrongKind(rel, &a)
		}
	}
	return c.Tx.ReplaceSequence(c.Ctx, &s)
}
