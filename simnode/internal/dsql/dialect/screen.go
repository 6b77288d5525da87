package dialect

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	pgquery "github.com/pganalyze/pg_query_go/v6"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/anywriter/anywriter/simnode/internal/syntax/grammar"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// screen names the features that the syntax of one statement shows. It reads the grammar's tree, and
// so also sees the statements that the simulator doesn't translate.
type screen struct {
	verdict
	query string // the whole query string
	form  form
	// inCall is set in the arguments of CALL.
	inCall bool
	// columnCollations have been judged with their columns.
	columnCollations []*pgquery.CollateClause
}

// at notes a feature at an offset of the query string.
func (s *screen) at(offset int32, feature, name string) {
	if ruleFor()[feature] != nil { // counting characters takes time
		s.use(feature, s.position(offset), name)
	}
}

func (s *screen) position(offset int32) int32 {
	if offset < 0 {
		return 0
	}
	return position(s.query, int(offset))
}

// walk visits a node and all below it. It leaves out the parts of a node that is refused as a whole.
func (s *screen) walk(m protoreflect.Message) {
	if n, ok := m.Interface().(*pgquery.Node); ok {
		if n.Node != nil && n.GetAConst() == nil {
			s.walk(m.Get(m.WhichOneof(m.Descriptor().Oneofs().Get(0))).Message())
		}
		return
	}
	name := string(m.Descriptor().Name())
	if s.refusal != nil || s.use(name, 0, strings.TrimSuffix(name, "Stmt")) || s.refusesWhole(m.Interface()) {
		return
	}
	s.definition(m.Interface())
	s.clause(m.Interface())
	fields := m.Descriptor().Fields()
	for i := range fields.Len() { // Range has no fixed order
		switch field := fields.Get(i); {
		case field.Message() == nil || !m.Has(field):
		case field.IsList():
			list := m.Get(field).List()
			for j := range list.Len() {
				s.walk(list.Get(j).Message())
			}
		default:
			s.walk(m.Get(field).Message())
		}
	}
}

// refusesWhole judges the statements whose kind the name of their node doesn't tell.
func (s *screen) refusesWhole(node any) bool {
	switch n := node.(type) {
	case *pgquery.VacuumStmt:
		return n.IsVacuumcmd && s.use("vacuum", 0, "")
	case *pgquery.DeallocateStmt:
		return n.Name != "" && s.use("deallocate", 0, "")
	case *pgquery.DefineStmt:
		return s.use("define-"+n.Kind.String(), 0, "Define")
	case *pgquery.DropStmt:
		isHarmless := n.RemoveType == pgquery.ObjectType_OBJECT_TRIGGER && n.MissingOk
		return !isHarmless && s.use(n.RemoveType.String(), 0, "DROP")
	case *pgquery.RenameStmt:
		return s.use(n.RenameType.String(), 0, "RENAME") || s.use("rename-"+n.RenameType.String(), 0, "")
	case *pgquery.AlterOwnerStmt:
		return s.use("alter-"+n.ObjectType.String(), 0, "")
	case *pgquery.AlterObjectSchemaStmt:
		return s.use("alter-"+n.ObjectType.String(), 0, "")
	case *pgquery.AlterTableStmt:
		return s.use("alter-"+n.Objtype.String(), 0, "")
	case *pgquery.CreateFunctionStmt:
		language := option(n.Options, "language").GetArg().GetString_().GetSval()
		return n.IsProcedure && s.use("procedure", 0, "") ||
			language != "" && !strings.EqualFold(language, "sql") && s.use("language", 0, language)
	case *pgquery.VariableSetStmt:
		return n.Kind == pgquery.VariableSetKind_VAR_SET_MULTI && (s.isolation(n.Args) || s.use("set-transaction", 0, n.Name))
	case *pgquery.TransactionStmt:
		other := transactionStatements[n.Kind]
		return s.isolation(n.Options) || s.use(other.feature, 0, other.name)
	}
	return false
}

var transactionStatements = map[pgquery.TransactionStmtKind]struct{ feature, name string }{
	pgquery.TransactionStmtKind_TRANS_STMT_SAVEPOINT:         {"savepoint", "SAVEPOINT"},
	pgquery.TransactionStmtKind_TRANS_STMT_RELEASE:           {"savepoint", "RELEASE"},
	pgquery.TransactionStmtKind_TRANS_STMT_ROLLBACK_TO:       {"savepoint", "ROLLBACK TO"},
	pgquery.TransactionStmtKind_TRANS_STMT_PREPARE:           {"two-phase", "PREPARE TRANSACTION"},
	pgquery.TransactionStmtKind_TRANS_STMT_COMMIT_PREPARED:   {"two-phase", "COMMIT PREPARED"},
	pgquery.TransactionStmtKind_TRANS_STMT_ROLLBACK_PREPARED: {"two-phase", "ROLLBACK PREPARED"},
}

func (s *screen) isolation(modes []*pgquery.Node) (refused bool) {
	return slices.ContainsFunc(modes, func(mode *pgquery.Node) bool {
		level := mode.GetDefElem().GetArg().GetAConst().GetSval().GetSval() // the other modes are numbers
		return level != "" && level != "repeatable read" && s.use("isolation", 0, strings.ToUpper(level))
	})
}

// definition judges the statements that define something.
func (s *screen) definition(node any) {
	switch n := node.(type) {
	case *pgquery.CreateStmt:
		s.createTable(n)
	case *pgquery.AlterTableStmt:
		for _, command := range n.Cmds {
			if n.Objtype != pgquery.ObjectType_OBJECT_VIEW { // its options aren't storage parameters
				s.alterTable(command.GetAlterTableCmd())
			}
		}
	case *pgquery.IndexStmt:
		s.createIndex(n)
	case *pgquery.ViewStmt:
		s.persistence(n.View, "CREATE VIEW")
	case *pgquery.CreateSeqStmt:
		s.persistence(n.Sequence, "CREATE SEQUENCE")
		if option(n.Options, "cache") == nil {
			s.use("sequence-cache", 0, "")
		}
		s.sequenceOptions(n.Options)
	case *pgquery.AlterSeqStmt:
		s.sequenceOptions(n.Options)
	case *pgquery.AlterRoleSetStmt:
		if kind := n.Setstmt.GetKind(); kind != pgquery.VariableSetKind_VAR_RESET && kind != pgquery.VariableSetKind_VAR_RESET_ALL {
			s.use("role-setting", 0, n.Setstmt.GetName())
		}
	case *pgquery.AlterRoleStmt:
		if option(n.Options, "password") != nil {
			s.use("role-password", 0, "") // with a position, psql would print the password
		}
	case *pgquery.GrantStmt:
		s.use("grant-"+n.Objtype.String(), 0, "")
		if n.Objtype == pgquery.ObjectType_OBJECT_SCHEMA && slices.ContainsFunc(n.Objects, isSystemSchema) {
			s.use("grant-system-schema", 0, "")
		}
	}
}

func isSystemSchema(name *pgquery.Node) bool {
	return slices.Contains([]string{"public", "sys", "pg_catalog", "information_schema"}, name.GetString_().GetSval())
}

// clause judges what may stand anywhere in a statement.
func (s *screen) clause(node any) {
	switch n := node.(type) {
	case *pgquery.LockingClause:
		s.use(n.Strength.String(), 0, "")
	case *pgquery.RangeVar:
		if (n.Schemaname == "" || n.Schemaname == "pg_catalog") && strings.HasPrefix(n.Relname, "pg_") {
			s.at(n.Location, n.Relname, n.Relname)
		}
	case *pgquery.FuncCall:
		name := builtinName(n.Funcname)
		s.at(n.Location, name+"()", name)
		if strings.HasSuffix(name, "to_tsvector") || strings.HasSuffix(name, "to_tsquery") || name == "ts_headline" {
			s.textSearch(n, name)
		}
	case *pgquery.CallStmt:
		s.inCall = true
	case *pgquery.SubLink:
		if s.inCall {
			s.at(n.Location, "call-subquery", "")
		}
	case *pgquery.TypeCast:
		name := builtinName(n.TypeName.Names)
		s.at(n.TypeName.Location, "::"+name, name)
	case *pgquery.CollateClause:
		name := n.Collname[len(n.Collname)-1].GetString_().GetSval()
		if !slices.Contains(collations, name) && !slices.Contains(s.columnCollations, n) {
			s.at(n.Location, "collation", name)
		}
	case *pgquery.DefElem:
		if set := n.Arg.GetVariableSetStmt(); set.GetName() != "" { // the SET clause of a function
			s.setting(set.Name, true)
		}
	}
}

// textSearch judges a call of text search. The engine parses stored expressions again, without the
// waiver, so a waived to_tsvector becomes an empty vector: its table or index can then be created.
func (s *screen) textSearch(call *pgquery.FuncCall, name string) {
	refused := s.use("text-search", s.position(call.Location), searchConfiguration(call.Args))
	if refused && s.refusal == nil && strings.HasSuffix(name, "to_tsvector") {
		call.Funcname, call.Args = []*pgquery.Node{pgquery.MakeStrNode("strip")}, []*pgquery.Node{pgquery.MakeAConstStrNode("", -1)}
	}
}

// searchConfiguration returns the configuration that a call of text search names, or the default.
func searchConfiguration(args []*pgquery.Node) string {
	if len(args) < 2 {
		return "english"
	}
	first := cmp.Or(args[0].GetTypeCast().GetArg(), args[0])
	return cmp.Or(first.GetAConst().GetSval().GetSval(), "english")
}

func (s *screen) persistence(r *pgquery.RangeVar, statement string) {
	switch {
	case r.Relpersistence == "t" || r.Schemaname == "pg_temp":
		s.use("temporary", 0, statement)
	case r.Relpersistence == "u":
		s.use("unlogged", 0, statement)
	}
}

func (s *screen) storage(options []*pgquery.Node, tablespace string) {
	if len(options) > 0 {
		s.at(options[0].GetDefElem().GetLocation(), "storage", "WITH")
	}
	if tablespace != "" {
		s.use("storage", 0, "TABLESPACE")
	}
}

func (s *screen) createTable(n *pgquery.CreateStmt) {
	s.persistence(n.Relation, "CREATE TABLE")
	if n.Partspec != nil || n.Partbound != nil {
		s.use("partition", 0, "")
	} else if len(n.InhRelations) > 0 {
		s.at(n.InhRelations[0].GetRangeVar().GetLocation(), "inherits", "")
	}
	for _, element := range n.TableElts {
		if column := element.GetColumnDef(); column != nil {
			s.column(column)
			s.columnConstraints(column)
		} else if c := element.GetConstraint(); c != nil {
			s.constraint(c)
		}
	}
	s.storage(n.Options, n.Tablespacename)
}

// column judges the type of a new column, and gives plain numeric its precision. Types that users
// have made are left to the catalog.
func (s *screen) column(c *pgquery.ColumnDef) {
	if t := c.TypeName; t != nil { // a partition's column has its parent's type
		name := builtinName(t.Names)
		oid, builtin := types.ByName(name)
		switch at := s.position(t.Location); {
		case slices.Contains([]string{"serial", "bigserial", "smallserial", "serial2", "serial4", "serial8"}, name):
			s.useFor(c.Colname, "serial", at, name)
		case len(t.ArrayBounds) > 0:
			s.useFor(c.Colname, "array-column", at, typeName(t)+"[]")
		case builtin && !isColumnType(oid), slices.Contains(absentTypes, name):
			s.useFor(c.Colname, "column-type", at, typeName(t))
		case oid == types.Numeric && len(t.Typmods) == 0:
			t.Typmods = []*pgquery.Node{pgquery.MakeAConstIntNode(numericPrecision, -1), pgquery.MakeAConstIntNode(numericScale, -1)}
		}
	}
	if c.CollClause != nil {
		s.columnCollations = append(s.columnCollations, c.CollClause)
		s.useFor(c.Colname, "column-collation", s.position(c.CollClause.Location), "")
	}
}

// absentTypes has PostgreSQL's types for columns that the simulator may not know.
var absentTypes = strings.Fields(`xml point line lseg box path polygon circle pg_lsn pg_snapshot txid_snapshot
	int4multirange int8multirange nummultirange tsmultirange tstzmultirange datemultirange`)

func (s *screen) columnConstraints(column *pgquery.ColumnDef) {
	var previous pgquery.ConstrType // of the constraint that an attribute belongs to
	for _, n := range column.Constraints {
		switch c := n.GetConstraint(); c.GetContype() {
		case pgquery.ConstrType_CONSTR_ATTR_DEFERRABLE, pgquery.ConstrType_CONSTR_ATTR_DEFERRED:
			if previous == pgquery.ConstrType_CONSTR_PRIMARY || previous == pgquery.ConstrType_CONSTR_UNIQUE {
				s.at(c.Location, "deferrable", "")
			}
		case pgquery.ConstrType_CONSTR_IDENTITY:
			if t := column.TypeName; t != nil && builtinName(t.Names) != "int8" {
				s.useFor(column.Colname, "identity-type", s.position(t.Location), typeName(t))
			}
			s.identity(c)
		default:
			s.constraint(c)
		}
		previous = n.GetConstraint().GetContype()
	}
}

func (s *screen) constraint(c *pgquery.Constraint) {
	s.at(c.Location, c.Contype.String(), "")
	if c.Deferrable && c.Contype != pgquery.ConstrType_CONSTR_FOREIGN {
		s.at(c.Location, "deferrable", "")
	}
	if len(c.Keys) > maxKeyColumns {
		s.at(c.Location, "key-columns", "")
	}
	s.storage(c.Options, c.Indexspace)
}

func (s *screen) identity(c *pgquery.Constraint) {
	if option(c.Options, "cache") == nil {
		s.at(c.Location, "identity-cache", "")
	}
	s.sequenceOptions(c.Options)
}

func (s *screen) sequenceOptions(options []*pgquery.Node) {
	// The engine refuses the types that aren't integers, with PostgreSQL's 22023.
	as := option(options, "as")
	if name := builtinName(as.GetArg().GetTypeName().GetNames()); name == "int2" || name == "int4" {
		s.at(as.Location, "sequence-type", typeName(as.Arg.GetTypeName()))
	}
	// A number beyond 32 bits is a Float, and large enough.
	if cache := option(options, "cache"); cache.GetArg().GetInteger() != nil {
		if size := int(cache.Arg.GetInteger().Ival); size != 1 && size < minLargeCache {
			s.at(cache.Location, "cache-size", strconv.Itoa(size))
		}
	}
}

func (s *screen) alterTable(c *pgquery.AlterTableCmd) {
	action := c.Subtype.String()
	s.useFor(columnOf(c), action, 0, strings.TrimPrefix(action, "AT_"))
	switch c.Subtype {
	case pgquery.AlterTableType_AT_AddColumn:
		column := c.Def.GetColumnDef()
		s.column(column)
		if slices.ContainsFunc(column.Constraints, func(n *pgquery.Node) bool { return n.GetConstraint().GetContype() != pgquery.ConstrType_CONSTR_NULL }) &&
			s.useFor(column.Colname, "add-column-constraint", s.position(column.Location), "") {
			return
		}
		s.columnConstraints(column)
	case pgquery.AlterTableType_AT_AddConstraint:
		k := c.Def.GetConstraint()
		if usesIndex := k.Contype == pgquery.ConstrType_CONSTR_UNIQUE && k.Indexname != ""; !usesIndex && !k.SkipValidation {
			s.at(k.Location, "add-"+k.Contype.String(), "")
		}
		s.constraint(k)
	case pgquery.AlterTableType_AT_ValidateConstraint:
		if s.form != formAsync {
			s.use("validate", 0, c.Name)
		}
	case pgquery.AlterTableType_AT_DisableTrigAll: // PostgreSQL's ALL includes foreign keys, and needs a superuser
		c.Subtype = pgquery.AlterTableType_AT_DisableTrigUser
	case pgquery.AlterTableType_AT_EnableTrigAll:
		c.Subtype = pgquery.AlterTableType_AT_EnableTrigUser
	case pgquery.AlterTableType_AT_AddIdentity:
		s.identity(c.Def.GetConstraint())
	case pgquery.AlterTableType_AT_SetIdentity:
		s.sequenceOptions(c.Def.GetList().GetItems())
	}
}

// columnOf returns the column of an action that a statement may have for several columns, or "".
func columnOf(c *pgquery.AlterTableCmd) string {
	if c.Subtype == pgquery.AlterTableType_AT_AlterColumnType || c.Subtype == pgquery.AlterTableType_AT_SetNotNull {
		return c.Name
	}
	return ""
}

func (s *screen) createIndex(n *pgquery.IndexStmt) {
	if s.form != formAsync {
		s.use("index", 0, "")
	}
	if n.Concurrent {
		s.use("concurrently", 0, "")
	}
	// The tree doesn't tell USING btree from no USING. The text has passed the grammar.
	words, _ := grammar.Tokens(s.sql)
	if slices.ContainsFunc(words, func(t grammar.Token) bool { return t.Kind == grammar.TokenWord && t.Text == "using" }) {
		s.use("using", 0, "")
	}
	if slices.ContainsFunc(n.IndexParams, func(key *pgquery.Node) bool {
		return key.GetIndexElem().GetOrdering() != pgquery.SortByDir_SORTBY_DEFAULT
	}) {
		s.use("sort-order", 0, "")
	}
	if len(n.IndexParams) > maxKeyColumns {
		s.use("key-columns", 0, "")
	}
	s.storage(n.Options, n.TableSpace)
}

// option returns the option with a name, or nil.
func option(options []*pgquery.Node, name string) *pgquery.DefElem {
	for _, n := range options {
		if n.GetDefElem().GetDefname() == name {
			return n.GetDefElem()
		}
	}
	return nil
}

// builtinName returns the last part of a name that may lead into pg_catalog, and otherwise "".
func builtinName(parts []*pgquery.Node) string {
	if len(parts) == 1 || len(parts) == 2 && parts[0].GetString_().GetSval() == "pg_catalog" {
		return parts[len(parts)-1].GetString_().GetSval()
	}
	return ""
}

// typeName spells a type as messages do, without its modifiers and brackets.
func typeName(t *pgquery.TypeName) string {
	if oid, ok := types.ByName(builtinName(t.Names)); ok {
		return strings.Trim(types.FormatType(oid, types.NoTypmod), `"`)
	}
	return t.Names[len(t.Names)-1].GetString_().GetSval()
}

func isColumnType(oid types.OID) bool {
	return slices.Contains(keyTypes, oid) || slices.Contains(nonKeyTypes, oid)
}
