package analyze

import (
	"cmp"
	"context"
	"slices"
	"strconv"

	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/schema/privilege"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/convert"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/tree"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
	"github.com/anywriter/anywriter/simnode/internal/syntax/grammar"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// maxParams is the greatest number of parameters that the protocol can carry.
const maxParams = 65535

// Context is what the meaning of a statement depends on.
type Context struct {
	// Ctx ends the analysis with its cause. It may be nil.
	Ctx context.Context
	// Inline puts the bodies of simple functions in SQL into the place of their calls. An
	// expression that is to be shown as SQL must do without.
	Inline  bool
	Catalog catalog.Reader
	// Path is where relations without a schema are looked for.
	Path catalog.Path
	// FollowsPath lets Path decide between a built-in function and a user's. Without it or IsDefinition the
	// built-in one comes first, as it must in stored SQL, whose text qualifies only the functions of users.
	FollowsPath bool
	// CallerPath is the search path of the bodies that are inlined. Nil means the Path at the start.
	CallerPath catalog.Path
	// IsDefinition marks a client's text that is going to be stored, or compared with stored SQL. As with
	// FollowsPath, its calls may choose a user's overload of a built-in function, and Path limits the operators
	// of extensions. Stored SQL finds those in any schema, because IN or LIKE can't be qualified.
	IsDefinition bool
	// PassedOver is called if stored SQL would choose an extension's operator where Path has led to another one.
	// It may be nil.
	PassedOver func()
	// Values says how literals are read: the session's time zone and the time of
	// the transaction.
	Values types.Env
	// Variables are the names that a function gives to its statements. Nil: none.
	Variables Variables
	// Refreshed is a materialized view whose name means its query and needs no privilege, 0 for none.
	Refreshed uint32
	// Found is told of each type and function of a user that the text names, and of each
	// regclass literal, which has no schema here. It may be nil.
	Found func(position int32, schema string, oid uint32)
	// Called is told of each user-defined function that the analysis binds. It may be nil.
	Called func(f *catalog.Function)
	// Literal is told of each string literal in the text that gets a type. It may be nil.
	Literal func(position int32, text string, of types.OID, value types.Datum)
	// User is the role whose privileges and policies apply, "" for none.
	User string
	// Parse reads the stored text of column defaults and the like.
	Parse func(sql string) ([]ast.Statement, error)
	// Strings says how the string literals in the bodies of functions are read.
	Strings grammar.StringSyntax
}

// Analyze gives a statement its meaning. params are the types that the client
// declared for its parameters; zero or Unknown, or a shorter list, leaves a type
// to be worked out. Errors are *sqlerr.Error. The result is not shared with
// anyone; stmt is only read.
func Analyze(c Context, stmt ast.Statement, params []types.OID) (*tree.Statement, error) {
	c.Path = privilege.Of(c.Catalog, c.User).Usable(c.Path)
	a := newAnalyzer(c)
	a.FollowsPath = c.FollowsPath && !a.inStoredStatement()
	used := stmt.Params
	if _, call := stmt.Node.(*ast.Call); !call && !takesParams(stmt.Kind) {
		params, used = nil, 0
	}
	if c.Variables != nil {
		params, used = nil, 0 // each is declared when it is found
		a.frozen = a.bodyTables()
	}
	if err := a.declare(params, used); err != nil {
		return nil, err
	}
	command, err := a.command(stmt.Node)
	if err != nil {
		return nil, err
	}
	if err := a.CheckParams(); err != nil {
		return nil, err
	}
	for _, f := range a.used {
		a.need(privilege.Need{Function: f, Rights: "X"})
	}
	for _, p := range a.builtins {
		a.need(privilege.Need{Builtin: p, Rights: "X"})
	}
	return &tree.Statement{
		Command: command, Params: a.Params, Tables: a.tables, Classes: a.Classes, Functions: a.used,
		Needs: a.needs, Choices: a.choices, Slots: a.slots,
	}, nil
}

// analyzer holds what belongs to the statement as a whole.
type analyzer struct {
	// unreadStar is the star of EXISTS (SELECT * …), whose columns nothing reads.
	unreadStar *ast.Star
	Context
	convert.Converter
	tables []*catalog.Table
	// functions are those of users that calls may mean, and used the chosen ones.
	functions map[*pgdata.Proc]*catalog.Function
	used      []*catalog.Function
	// builtins are the built-in functions that the statement calls by name.
	builtins []*pgdata.Proc
	// inlining are the functions whose bodies are looked at.
	inlining []*catalog.Function
	slots    int
	// database is the entry of the database, once byteOrder has looked for it.
	database *catalog.Entry
	// frozen are the relations of the view that is looked at, as it knows them, and reads
	// collects those of one that is made.
	frozen []catalog.ViewTable
	reads  *[]catalog.ViewTable
	// asWritten makes a tree.Written of each command that writes.
	asWritten bool
	// former is the table that the statement writes to, as frozen knows it.
	former former
	// opened are the views that the statement writes through.
	opened []*opening
	// written is the table that INSERT, UPDATE or DELETE names. If it has row-level security,
	// consulted are the columns that the statement reads.
	written   *catalog.Table
	consulted []tree.Expr
	// needs are the privileges asked for so far. guarded is the table whose privileges count for
	// what is written, nil for none.
	needs   privilege.Needs
	guarded *catalog.Table
	invoker string // User outside all views
	// securing are the tables whose policies are being analysed.
	securing []uint32
	choices  []catalog.PolicyChoice
	// depth counts the queries around the one that is looked at.
	depth int
}

func newAnalyzer(c Context) *analyzer {
	if c.CallerPath == nil {
		c.CallerPath = c.Path
	}
	a := &analyzer{Context: c, Converter: convert.New(c.Values), invoker: c.User}
	a.Casts, a.Operators = a, a
	a.SchemaOf = a.schemaOf
	a.Misses = a.missesExtension
	if c.Literal != nil {
		a.LiteralAt = func(position int32, text string, of types.OID, value types.Datum) {
			if a.Literal != nil {
				a.Literal(position, text, of, value)
			}
		}
	}
	if c.Found != nil {
		a.ClassAt = func(position int32, oid uint32) {
			if a.Found != nil {
				a.Found(position, "", oid)
			}
		}
	}
	return a
}

// elsewhere prepares for SQL that a descriptor keeps, until leave is called. That SQL sees none
// of the statement's variables, and its names aren't reported as the statement's.
func (a *analyzer) elsewhere(path catalog.Path, frozen []catalog.ViewTable) (leave func()) {
	context, before, reads := a.Context, a.frozen, a.reads
	a.Path, a.Variables, a.Found, a.Literal, a.frozen, a.reads = path, nil, nil, nil, frozen, nil
	a.FollowsPath, a.IsDefinition, a.PassedOver = false, false, nil
	return func() { a.Context, a.frozen, a.reads = context, before, reads }
}

// takesParams is false for DDL, where a parameter is 42P02.
func takesParams(k ast.Kind) bool {
	switch k {
	case ast.KindSelect, ast.KindInsert, ast.KindUpdate, ast.KindDelete, ast.KindMerge:
		return true
	default:
		return false
	}
}

func (a *analyzer) declare(params []types.OID, used int) error {
	if used > maxParams {
		return sqlerr.New("42P02", "there is no parameter $%d", used)
	}
	a.Params = make([]types.OID, max(len(params), used))
	for i := range a.Params {
		a.Params[i] = types.Unknown
		if i >= len(params) || params[i] == 0 {
			continue
		}
		if a.Values.Info(params[i]).Name == "???" {
			return sqlerr.Unsupported("a parameter of the type with OID " + uintText(params[i]))
		}
		a.Params[i] = params[i]
	}
	return nil
}

func (a *analyzer) command(n ast.Node) (tree.Command, error) {
	switch n := n.(type) {
	case *ast.Select:
		return a.selectStmt(n)
	case *ast.Insert, *ast.Update, *ast.Delete:
		return a.modify(n, nil)
	case *ast.Call:
		return a.callStmt(n)
	case *ast.Merge:
		s := &scope{analyzer: a, query: &tree.Query{}}
		if a.asWritten {
			return s.writtenCommand(n)
		}
		return s.mergeStmt(n)
	case *ast.Unsupported:
		return nil, n.Err
	default:
		return nil, sqlerr.New("XX000", "the executor was given a statement of the session")
	}
}

// table looks a table up and notes that the statement depends on it.
func (a *analyzer) table(n ast.TableName) (*catalog.Table, error) {
	t, err := a.findTable(n)
	if err != nil {
		return nil, sqlerr.Placed(err, n.Position())
	}
	if !n.Heir && a.frozen == nil && t.OID != a.Refreshed {
		a.needSchema(n.Schema)
	}
	if t.System() || slices.Contains(a.tables, t) {
		return t, nil
	}
	a.tables = append(a.tables, t)
	return t, nil
}

// target is table for a statement that writes, which command is.
func (a *analyzer) target(n ast.TableName, command viewCommand) (*catalog.Table, error) {
	t, err := a.table(n)
	switch {
	case err != nil:
		return nil, err
	case t.System() && !privilege.Limited(a.Catalog, a.User):
		return nil, sqlerr.Unsupported(command.event + " on system catalog " + t.Name)
	case t.System():
		return nil, sqlerr.New("42501", "permission denied for %v %s", t.Kind(), t.Name)
	case t.View != nil && t.View.Materialized:
		return nil, a.noTarget(t, command)
	}
	a.noteTable(n, t)
	a.former = a.formerly(n, t)
	if a.guarded = t; n.Heir {
		a.guarded = nil
	}
	return t, nil
}

// use notes that the statement depends on a user-defined function.
func (a *analyzer) use(f *catalog.Function) {
	a.used = append(a.used, f)
	if a.Called != nil {
		a.Called(f)
	}
}

// slot reserves a held value.
func (a *analyzer) slot() int {
	a.slots++
	return a.slots - 1
}

// param gives parameter n with what is known of its type.
func (a *analyzer) param(p *ast.Param) (tree.Expr, error) {
	if a.Variables != nil {
		v, err := a.variable("$" + strconv.Itoa(p.N))
		if v == nil && err == nil {
			err = sqlerr.New("42P02", "there is no parameter $%d", p.N)
		}
		return v, sqlerr.Placed(err, p.Position())
	}
	return a.Param(p)
}

func uintText(n uint32) string { return strconv.FormatUint(uint64(n), 10) }

// ColumnType resolves table.column%TYPE to the column's type and collation.
func ColumnType(c Context, n ast.TypeName) (types.Field, error) {
	return newAnalyzer(c).typeOfColumn(n)
}

func (a *analyzer) typeOfColumn(n ast.TypeName) (types.Field, error) {
	t, err := a.table(ast.TableName{At: n.At, Schema: n.Schema, Name: n.Name})
	if err != nil {
		return types.Field{}, err
	}
	i, ok := t.Column(n.Of)
	if !ok {
		return types.Field{}, sqlerr.New("42703", "column \"%s\" of relation \"%s\" does not exist", n.Of, t.Name).At(n.Position())
	}
	return types.Field{Type: t.Columns[i].Type, TypMod: t.Columns[i].TypMod, Collation: t.Collation(i)}, nil
}

func (a *analyzer) typeNames() typeResolver {
	return typeResolver{Catalog: a.Catalog, Path: a.Path, Values: a.Values}
}

// typeName resolves a type as written.
func (a *analyzer) typeName(n ast.TypeName) (types.OID, int32, error) {
	if n.Of != "" {
		column, err := a.typeOfColumn(n)
		return column.Type, column.TypMod, err
	}
	if a.Found != nil {
		oid, _ := a.typeNames().Named(n)
		if rel, ok := a.Catalog.RelationByOID(oid); ok && oid >= catalog.FirstUserOID {
			a.Found(n.Position(), rel.Schema, oid)
		}
	}
	return a.typeNames().Resolve(n)
}

// domain gives the descriptor of a domain, nil for any other type.
func (a *analyzer) domain(oid types.OID) *catalog.Type {
	if oid < catalog.FirstUserOID {
		return nil
	}
	rel, ok := a.Catalog.RelationByOID(oid)
	if !ok || rel.Type == nil || rel.Type.Kind != 'd' {
		return nil
	}
	return rel.Type
}

// stored analyses an expression that a catalog keeps as text and that reads no columns.
func (a *analyzer) stored(text string) (tree.Expr, error) {
	e, err := a.parseExpr(text)
	if err != nil {
		return nil, err
	}
	defer a.elsewhere(a.Path, nil)()
	return (&scope{analyzer: a, clause: clauseDefault}).expr(e)
}

func (a *analyzer) parseExpr(text string) (ast.Expr, error) {
	stmts, err := a.Parse("SELECT " + text)
	if err != nil {
		return nil, err
	}
	if len(stmts) == 1 {
		if sel, ok := stmts[0].Node.(*ast.Select); ok && len(sel.Targets) == 1 {
			return sel.Targets[0].Expr, nil
		}
	}
	return nil, sqlerr.New("XX000", "stored expression is not an expression: %s", text)
}

// noteKey remembers that a view relies on a table's primary key.
func (a *analyzer) noteKey(table uint32) {
	if a.reads == nil {
		return
	}
	for i, r := range *a.reads {
		(*a.reads)[i].Keyed = r.Keyed || r.OID == table
	}
}

// need notes a privilege that the user needs. It returns nil if the user has all.
func (a *analyzer) need(n privilege.Need) *privilege.Need {
	if n.User = cmp.Or(n.User, a.User); !privilege.Limited(a.Catalog, n.User) {
		return nil
	}
	kept := n
	a.needs = append(a.needs, &kept)
	return &kept
}

// needSchema asks for USAGE on the schema that qualifies a name, if one does.
func (a *analyzer) needSchema(name string) {
	if name != "" {
		a.need(privilege.Need{Schema: name, Rights: "U"})
	}
}

// needWrite asks for a right on the table that the statement writes to.
func (a *analyzer) needWrite(right string) *privilege.Need {
	if a.guarded == nil {
		return nil
	}
	return a.need(privilege.Need{Table: a.guarded, Rights: right})
}

// needRead asks for SELECT on those columns of an item that the statement will use. It must
// be called before an alias renames them.
func (a *analyzer) needRead(it *item, t *catalog.Table, ifUsed bool) {
	if t == nil || t.OID == a.Refreshed {
		return
	}
	n := a.need(privilege.Need{Table: t, Rights: "r", IfUsed: ifUsed})
	it.read = n
	for i := 0; n != nil && i < len(it.columns); i++ {
		name := it.columns[i].Name
		if a.frozen != nil && !ifUsed {
			name = t.Columns[i].Name // a view knows it by its name of old
		}
		it.columns[i].use = func() { n.Use(name) }
	}
}

// needLock asks for UPDATE on the tables whose rows FOR UPDATE or its kin lock.
func (a *analyzer) needLock(r *tree.Rel) {
	if t := cmp.Or(r.Table, r.View); t != nil {
		a.need(privilege.Need{Table: t, Rights: "w"})
	} else if r.Query != nil {
		for _, inner := range r.Query.Rels {
			a.needLock(inner)
		}
	}
}

// userUnder returns the role whose privileges and policies apply to the tables of a view.
func (a *analyzer) userUnder(view *catalog.Table) string {
	if a.User == "" {
		return ""
	}
	if catalog.IsOn(view.With, "security_invoker") {
		return a.invoker
	}
	return cmp.Or(view.Owner, catalog.Bootstrap)
}
