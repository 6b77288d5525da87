package relation

import (
	"cmp"
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
)

// AlterTable carries out ALTER TABLE.
func (c *Command) AlterTable(n *ast.AlterTable) error {
	t, err := c.altered(n)
	if t != nil && n.What == "INDEX" {
		return sqlerr.New("42809", "\"%s\" is not an index", t.Name)
	}
	if err != nil || t == nil {
		return err
	}
	if len(n.Commands) == 1 && (n.Commands[0].Action == ast.AttachPartition || n.Commands[0].Action == ast.DetachPartition) {
		return c.alterParts(t, &n.Commands[0])
	}
	if n, err = c.withNotNullDrops(t, n); err != nil {
		return err
	}
	reached := c.reached(t, n)
	if err := cmp.Or(c.Env.Unread("ALTER TABLE", reached...), c.Settled("ALTER TABLE", reached...)); err != nil {
		return err
	}
	d, err := c.alter(t)
	if err != nil {
		return err
	}
	if err := d.checkPart(n); err != nil {
		return err
	}
	if !n.Only {
		d.passed = n.Commands
	}
	if err := d.checkFamily(n); err != nil {
		return err
	}
	// As in PostgreSQL, what goes comes first, then types, columns, their attributes,
	// indexes and the other constraints.
	commands := slices.Clone(n.Commands)
	for pass := range passes {
		for i := range commands {
			if passOf(&commands[i]) != pass {
				continue
			}
			if err := d.carryOut(&commands[i]); err != nil {
				return unplaced(err, &commands[i])
			}
		}
		commands, d.later = append(d.later, commands...), nil // a new column's constraints precede the others
	}
	beforeRewrite := c.Tx.Visibility.Hold(func() {})
	defer beforeRewrite.Release()
	if err := d.finish(); err != nil {
		return err
	}
	if err := c.passNewIndexes(t, n.Only); err != nil {
		return err
	}
	return d.eachHeir(func(heir *draft) error {
		heir.functionView = beforeRewrite
		return heir.follow(d, n)
	})
}

// unplaced takes the place out of an error, as PostgreSQL gives none for what it looks at
// after the text: all but the types of new columns, columns named twice and the expressions
// of USING.
func unplaced(err error, a *ast.AlterCommand) error {
	e, ok := err.(*sqlerr.Error) //nolint:errorlint // made by us a moment ago
	if !ok || e.Position == 0 || a.Action == ast.AddConstraint && (e.Code == "42701" || a.Constraints[0].Index != "") || a.Using != nil || a.Action == ast.AddColumn && e.Position == a.Column.Type.Position() {
		return err
	}
	copied := *e
	copied.Position = 0
	return &copied
}

// altered finds the table of an ALTER TABLE; nil if there is nothing to do.
func (c *Command) altered(n *ast.AlterTable) (*catalog.Table, error) {
	rel, ok := c.Env.Path.Lookup(c.Tx, n.Table.Schema, n.Table.Name)
	if !ok {
		if n.IfExists {
			c.Env.Tell(sqlerr.New("00000", "relation \"%s\" does not exist, skipping", n.Table.Name))
			return nil, nil
		}
		return nil, c.missing(n.Table)
	}
	if a := &n.Commands[0]; rel.Kind == catalog.KindIndex && changesIndex(a.Action) {
		return nil, c.alterIndex(rel, n.Commands)
	}
	if rel.Sequence != nil {
		return nil, c.alterAsTable(rel, n.Commands)
	}
	if rel.Table == nil {
		if !slices.ContainsFunc(n.Commands, func(a ast.AlterCommand) bool {
			return a.Action != ast.AlterNothing && a.Action != ast.ChangeOwner
		}) {
			return nil, nil // of an index, whose owner is the table's
		}
		return nil, wrongKind(rel, &n.Commands[0])
	}
	for i := range n.Commands {
		if rel.Table.View != nil && !ofView(rel.Kind, n.Commands[i].Action) {
			return nil, wrongKind(rel, &n.Commands[i])
		}
	}
	if rel.Table.System() {
		return nil, sqlerr.New("42501", "permission denied: \"%s\" is a system catalog", rel.Name)
	}
	return rel.Table, nil
}

func wrongKind(rel *catalog.Relation, a *ast.AlterCommand) error {
	return sqlerr.New("42809", "ALTER action %s cannot be performed on relation \"%s\"", actionName(a), rel.Name).
		WithDetail("This operation is not supported for %s.", plural(rel.Kind))
}

// ofView reports whether views of a kind, too, have what an action changes.
func ofView(k catalog.Kind, a ast.AlterAction) bool {
	switch a {
	case ast.AlterNothing, ast.ChangeOwner, ast.SetParameters:
		return true
	case ast.SetDefault, ast.DropDefault, ast.AddIdentity, ast.SetIdentity, ast.DropIdentity:
		return k == catalog.KindView
	case ast.SetStorage, ast.SetStatistics, ast.ClusterOn:
		return k == catalog.KindMaterialized
	}
	return false
}

func plural(k catalog.Kind) string {
	if k == catalog.KindIndex {
		return "indexes"
	}
	return k.String() + "s"
}

// passes is how often the commands are looked through.
const passes = 7

// passOf says when a command is carried out.
func passOf(a *ast.AlterCommand) int {
	switch a.Action {
	case ast.DropColumn, ast.DropConstraint, ast.DropNotNull, ast.DropDefault, ast.DropExpression, ast.DropIdentity:
		return 0
	case ast.AlterType:
		return 1
	case ast.AddColumn:
		return 2
	case ast.SetExpression, ast.SetNotNull, ast.AddIdentity, ast.SetIdentity:
		return 3
	case ast.AddConstraint:
		if kind := a.Constraints[0].Kind; kind == ast.PrimaryKey || kind == ast.Unique {
			return 4
		}
		return 5
	case ast.SetDefault:
		return 5
	}
	return 6
}

func (d *draft) carryOut(a *ast.AlterCommand) error {
	switch a.Action {
	case ast.AlterNothing:
		return nil
	case ast.AddColumn:
		return d.newColumn(a)
	case ast.DropColumn:
		return d.dropColumn(a)
	case ast.AddConstraint:
		return d.addConstraint(&a.Constraints[0])
	case ast.DropConstraint:
		return d.dropConstraint(a)
	case ast.ValidateConstraint:
		return d.validateConstraint(a.Name)
	case ast.AlterConstraint:
		return d.alterConstraint(a)
	case ast.ChangeOwner:
		owner, err := d.OwnerName(a.Owner)
		if err != nil {
			return err
		}
		return d.changeOwner(owner)
	case ast.Inherit:
		return d.inherit(a.Partition)
	case ast.NoInherit:
		return d.disinherit(a.Partition)
	case ast.SetParameters:
		return d.setParameters(a.With)
	case ast.ClusterOn:
		return d.clusterOn(a.Name)
	case ast.ReplicaIdentity:
		return d.replicaIdentity(a)
	case ast.RowSecurity:
		return d.rowSecurity(a.Value)
	case ast.SetLogged, ast.SetUnlogged:
		return d.setUnlogged(a.Action == ast.SetUnlogged)
	case ast.EnableTrigger, ast.DisableTrigger:
		return d.switchTriggers(a)
	}
	if a.ColumnNumber != 0 {
		return sqlerr.New("0A000", "cannot refer to non-index column by number")
	}
	i, ok := d.Column(a.Name)
	if !ok {
		return d.noColumn(a.Name)
	}
	return d.alterColumn(i, a)
}

func (d *draft) rowSecurity(letter byte) error {
	switch letter {
	case 'E', 'D':
		d.RowSecurity = letter == 'E'
	default:
		d.ForceSecurity = letter == 'F'
	}
	return nil
}

func (d *draft) noColumn(name string) error {
	if slices.Contains(systemColumns, name) {
		return sqlerr.New("0A000", "cannot alter system column \"%s\"", name)
	}
	return sqlerr.New("42703", "column \"%s\" of relation \"%s\" does not exist", name, d.Name)
}

// newColumn is ADD COLUMN.
func (d *draft) newColumn(a *ast.AlterCommand) error {
	if _, taken := d.Column(a.Column.Name); taken {
		if a.Exists {
			d.Env.Tell(sqlerr.New("42701", "column \"%s\" of relation \"%s\" already exists, skipping", a.Column.Name, d.Name))
			return nil
		}
		return sqlerr.New("42701", "column \"%s\" of relation \"%s\" already exists", a.Column.Name, d.Name)
	}
	if err := d.addColumn(&a.Column); err != nil {
		return err
	}
	if err := d.checkGenerated(&a.Column); err != nil {
		return err
	}
	added := d.Columns[len(d.Columns)-1]
	d.fills[len(d.fills)-1].added = &added
	if added.NotNull {
		d.notNull = append(d.notNull, a.Column.Name)
	}
	for _, k := range a.Constraints {
		if a.Column.Default == nil {
			d.nullColumnClauses = append(d.nullColumnClauses, k.Position())
		}
		d.later = append(d.later, ast.AlterCommand{Action: ast.AddConstraint, Constraints: []ast.Constraint{k}})
	}
	return nil
}

// finish stores the table, and looks at its rows and at those that new keys lead to.
func (d *draft) finish() error {
	if err := d.store(); err != nil {
		return err
	}
	if err := d.regenerateAbove(); err != nil {
		return err
	}
	if err := d.noteParents(); err != nil {
		return err
	}
	return d.validateForeign()
}

func (d *draft) switchTriggers(a *ast.AlterCommand) error {
	if a.AllTriggers {
		d.KeysOff = a.Action == ast.DisableTrigger
	}
	found := a.Name == ""
	for i := range d.Triggers {
		if a.Name == "" || d.Triggers[i].Name == a.Name {
			found = true
			if d.Triggers[i].Enabled = a.Value; a.Action == ast.DisableTrigger {
				d.Triggers[i].Enabled = 'D'
			}
		}
	}
	if !found {
		return sqlerr.New("42704", "trigger \"%s\" for table \"%s\" does not exist", a.Name, d.Name)
	}
	return nil
}

func actionName(a *ast.AlterCommand) string {
	switch a.Action {
	case ast.AddColumn:
		return "ADD COLUMN"
	case ast.DropColumn:
		return "DROP COLUMN"
	case ast.AddConstraint:
		return "ADD CONSTRAINT"
	case ast.DropConstraint:
		return "DROP CONSTRAINT"
	case ast.AlterType:
		return "ALTER COLUMN ... SET DATA TYPE"
	case ast.SetNotNull:
		return "ALTER COLUMN ... SET NOT NULL"
	case ast.DropNotNull:
		return "ALTER COLUMN ... DROP NOT NULL"
	case ast.SetDefault, ast.DropDefault:
		return "ALTER COLUMN ... SET DEFAULT"
	case ast.SetExpression:
		return "ALTER COLUMN ... SET EXPRESSION"
	case ast.DropExpression:
		return "ALTER COLUMN ... DROP EXPRESSION"
	case ast.AddIdentity:
		return "ALTER COLUMN ... ADD IDENTITY"
	case ast.SetIdentity:
		return "ALTER COLUMN ... SET"
	case ast.DropIdentity:
		return "ALTER COLUMN ... DROP IDENTITY"
	case ast.SetStatistics:
		return "ALTER COLUMN ... SET STATISTICS"
	case ast.SetStorage:
		return "ALTER COLUMN ... SET STORAGE"
	case ast.Inherit:
		return "INHERIT"
	case ast.NoInherit:
		return "NO INHERIT"
	case ast.ValidateConstraint:
		return "VALIDATE CONSTRAINT"
	case ast.AlterConstraint:
		return "ALTER CONSTRAINT"
	case ast.EnableTrigger:
		return "ENABLE TRIGGER"
	case ast.DisableTrigger:
		return "DISABLE TRIGGER"
	case ast.SetLogged:
		return "SET LOGGED"
	case ast.SetUnlogged:
		return "SET UNLOGGED"
	case ast.AttachPartition:
		return "ATTACH PARTITION"
	case ast.DetachPartition:
		return "DETACH PARTITION"
	case ast.RowSecurity:
		return map[byte]string{'E': "ENABLE", 'D': "DISABLE", 'F': "FORCE", 'N': "NO FORCE"}[a.Value] + " ROW SECURITY"
	default:
		return "ALTER"
	}
}

// changeOwner gives the table and its sequences another owner.
func (d *draft) changeOwner(owner string) error {
	if d.Owner == owner {
		return nil
	}
	d.Owner, d.ACL = owner, d.ACL.OwnedBy(d.RoleOID(owner))
	return d.changeSequences(func(s *catalog.Sequence) { s.Owner, s.ACL = owner, s.ACL.OwnedBy(d.RoleOID(owner)) })
}

// changeSequences changes those that the table owns.
func (d *draft) changeSequences(change func(*catalog.Sequence)) error {
	for _, rel := range d.Tx.RelationsMentioning(d.OID) {
		if rel.Sequence != nil && rel.Sequence.OwnedByTable == d.OID {
			s := *rel.Sequence
			change(&s)
			if err := d.Tx.ReplaceSequence(d.Ctx, &s); err != nil {
				return err
			}
		}
	}
	return nil
}

func (d *draft) replicaIdentity(a *ast.AlterCommand) error {
	if d.Replica, d.ReplicaIndex = a.Value, 0; a.Name == "" {
		return nil
	}
	i := slices.IndexFunc(d.Indexes, func(ix catalog.Index) bool { return ix.Name == a.Name })
	switch {
	case i < 0:
		return sqlerr.New("42704", "index \"%s\" for table \"%s\" does not exist", a.Name, d.Name)
	case !d.Indexes[i].IsDeclaredUnique():
		return sqlerr.New("42809", "cannot use non-unique index \"%s\" as replica identity", a.Name)
	}
	d.ReplicaIndex = d.Indexes[i].OID
	return nil
}

// MarkClustered is ALTER TABLE … CLUSTER ON.
func (c *Command) MarkClustered(t *catalog.Table, index string) error {
	d, err := c.alter(t)
	if err != nil {
		return err
	}
	if err := d.clusterOn(index); err != nil || d.ClusterOn == t.ClusterOn {
		return err
	}
	return d.finish()
}

// clusterOn notes an index for CLUSTER, or none for "".
func (d *draft) clusterOn(name string) error {
	if d.ClusterOn = 0; name == "" {
		return nil
	}
	i := slices.IndexFunc(d.Indexes, func(ix catalog.Index) bool { return ix.Name == name })
	if i < 0 {
		return sqlerr.New("42704", "index \"%s\" for table \"%s\" does not exist", name, d.Name)
	}
	d.ClusterOn = d.Indexes[i].OID
	return nil
}
