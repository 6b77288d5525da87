package systems

import (
	"cmp"
	"strconv"
	"strings"

	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
	"github.com/anywriter/anywriter/simnode/internal/sql/function/pgcatalog"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// functionTexts are the functions that describe functions.
func functionTexts() map[string]core.Code {
	return map[string]core.Code{
		"pg_get_function_arguments":          over(arguments(true)),
		"pg_get_function_identity_arguments": over(arguments(false)),
		"pg_get_function_result":             over(functionResult),
		"pg_get_functiondef":                 over(functionDefinition),
		"pg_get_function_sqlbody":            over(standardBody),
		"pg_get_function_arg_default":        over(argumentDefault),
	}
}

func find(s *pgcatalog.Source, oid uint32) (*pgdata.Proc, *catalog.Function) {
	if p := catalog.ServerVersion(s.Reader).ProcByOID(oid); p != nil {
		return p, nil
	}
	if f, ok := catalog.FunctionByOID(s.Reader, oid); ok {
		return &f.Proc, f
	}
	return nil, nil
}

// parameter is a parameter of a function.
type parameter struct {
	mode byte // as in pg_proc.proargmodes
	name string
	of   types.OID
	// place counts the parameters for input, from 0.
	place int
}

func parameters(p *pgdata.Proc) []parameter {
	all, modes := p.AllArgs, p.Modes
	if len(all) == 0 || modes == "" {
		all, modes = p.Args, cmp.Or(modes, strings.Repeat("i", len(p.Args)))
	}
	out := make([]parameter, len(all))
	place := 0
	for i, of := range all {
		out[i] = parameter{mode: modes[i], of: of, place: place}
		if i < len(p.Names) {
			out[i].name = p.Names[i]
		}
		if strings.IndexByte("ibv", modes[i]) >= 0 {
			place++
		}
	}
	return out
}

func argumentText(s *pgcatalog.Source, p *pgdata.Proc, a parameter, defaults bool) (string, error) {
	out := map[byte]string{'o': "OUT ", 'b': "INOUT ", 'v': "VARIADIC "}[a.mode]
	if p.Kind == 'p' && a.mode == 'i' {
		out = "IN "
	}
	if a.name != "" {
		out += s.Quote(a.name) + " "
	}
	out += s.TypeName(a.of, types.NoTypmod)
	if !defaults || a.mode == 'o' {
		return out, nil
	}
	text, err := defaultText(s, p, a.place)
	if text != "" {
		out += " DEFAULT " + text
	}
	return out, err
}

// defaultText writes the default of a parameter for input, "" for none.
func defaultText(s *pgcatalog.Source, p *pgdata.Proc, place int) (string, error) {
	n := place - (len(p.Args) - len(p.Defaults))
	if n < 0 || n >= len(p.Defaults) {
		return "", nil
	}
	if p.OID < catalog.FirstUserOID {
		return p.Defaults[n], nil
	}
	e, err := s.Session.Describe(core.Kept{SQL: p.Defaults[n], To: p.Args[place], TypMod: types.NoTypmod})
	return e.SQL, err
}

func arguments(defaults bool) function {
	return func(s *pgcatalog.Source, args []types.Datum) (types.Datum, error) {
		p, _ := find(s, args[0].(uint32))
		if p == nil {
			return nil, nil
		}
		text, err := argumentList(s, p, defaults)
		return text, err
	}
}

func argumentList(s *pgcatalog.Source, p *pgdata.Proc, defaults bool) (string, error) {
	var out []string
	for _, a := range parameters(p) {
		if a.mode == 't' {
			continue
		}
		text, err := argumentText(s, p, a, defaults)
		if err != nil {
			return "", err
		}
		out = append(out, text)
	}
	if p.AggregateKind == 'o' || p.AggregateKind == 'h' { // a variadic argument stands on both sides
		return strings.TrimSpace(strings.Join(out[:p.Direct], ", ") + " ORDER BY " + strings.Join(out[min(p.Direct, len(out)-1):], ", ")), nil
	}
	return strings.Join(out, ", "), nil
}

func functionResult(s *pgcatalog.Source, args []types.Datum) (types.Datum, error) {
	p, _ := find(s, args[0].(uint32))
	if p == nil || p.Kind == 'p' {
		return nil, nil
	}
	return resultText(s, p), nil
}

func resultText(s *pgcatalog.Source, p *pgdata.Proc) string {
	if strings.Contains(p.Modes, "t") {
		var columns []string
		for _, a := range parameters(p) {
			if a.mode == 't' {
				columns = append(columns, s.Quote(a.name)+" "+s.TypeName(a.of, types.NoTypmod))
			}
		}
		return "TABLE(" + strings.Join(columns, ", ") + ")"
	}
	out := s.TypeName(p.Result, types.NoTypmod)
	if p.ReturnsSet {
		return "SETOF " + out
	}
	return out
}

func argumentDefault(s *pgcatalog.Source, args []types.Datum) (types.Datum, error) {
	p, _ := find(s, args[0].(uint32))
	if p == nil {
		return nil, nil
	}
	all := parameters(p)
	n := int(args[1].(int32)) - 1
	if n < 0 || n >= len(all) || all[n].mode == 'o' || all[n].mode == 't' {
		return nil, nil
	}
	text, err := defaultText(s, p, all[n].place)
	return textOr(text), err
}

func functionDefinition(s *pgcatalog.Source, args []types.Datum) (types.Datum, error) {
	p, f := find(s, args[0].(uint32))
	if p == nil {
		return nil, nil
	}
	if p.Kind == 'a' {
		return nil, sqlerr.New("42809", "\"%s\" is an aggregate function", p.Name)
	}
	support := ""
	if f == nil || pgdata.OfExtension(p.OID) || f.ConstructsRange() {
		f, support = builtIn(s, p)
	}
	list, err := argumentList(s, p, true)
	if err != nil {
		return nil, err
	}
	kind := "FUNCTION "
	if p.Kind == 'p' {
		kind = "PROCEDURE "
	}
	var out strings.Builder
	out.WriteString("CREATE OR REPLACE " + kind + s.Quote(f.Schema) + "." + s.Quote(p.Name) + "(" + list + ")\n")
	if p.Kind != 'p' {
		out.WriteString(" RETURNS " + resultText(s, p) + "\n")
	}
	out.WriteString(" LANGUAGE " + s.Quote(f.Language) + "\n")
	if traits := traitsOf(f, support); traits != nil {
		out.WriteString(" " + strings.Join(traits, " ") + "\n")
	}
	for _, setting := range f.Settings {
		name, value, _ := strings.Cut(setting, "=")
		out.WriteString(" SET " + s.Quote(name) + " TO " + quoted(name, value) + "\n")
	}
	return out.String() + bodyText(s, f) + "\n", nil
}

// builtIn describes a function of PostgreSQL or an extension by its row in pg_proc. support names its
// support function, if it has one.
func builtIn(s *pgcatalog.Source, p *pgdata.Proc) (f *catalog.Function, support string) {
	f = &catalog.Function{Proc: *p, Schema: catalog.SchemaCatalog, Language: "internal", Body: p.Source}
	cell := func(column string) types.Datum { return s.Cell("pg_proc", p.OID, column) }
	parallel, ok := cell("proparallel").(string)
	if !ok {
		return f, "" // its extension is not installed
	}
	f.Parallel, f.Leakproof, f.Cost, f.Rows = parallel[0], cell("proleakproof").(bool), cell("procost").(float32), cell("prorows").(float32)
	f.Schema, _ = catalog.SchemaName(s.Reader, cell("pronamespace").(uint32))
	f.Language, f.Body = pgdata.NamesOf("pg_language").ByOID[cell("prolang").(uint32)], cell("prosrc").(string)
	if by := pgdata.ProcByOID(cell("prosupport").(types.Object).OID); by != nil {
		support = by.Name
	}
	return f, support
}

// traitsOf lists the attributes of a function that differ from their defaults.
func traitsOf(f *catalog.Function, support string) []string {
	var traits []string
	if f.Kind == 'w' {
		traits = append(traits, "WINDOW")
	}
	switch f.Volatility {
	case 'i':
		traits = append(traits, "IMMUTABLE")
	case 's':
		traits = append(traits, "STABLE")
	}
	switch f.Parallel {
	case 's':
		traits = append(traits, "PARALLEL SAFE")
	case 'r':
		traits = append(traits, "PARALLEL RESTRICTED")
	}
	if f.Strict {
		traits = append(traits, "STRICT")
	}
	if f.Definer {
		traits = append(traits, "SECURITY DEFINER")
	}
	if f.Leakproof {
		traits = append(traits, "LEAKPROOF")
	}
	usual := float32(100)
	if f.Language == "internal" || f.Language == "c" {
		usual = 1
	}
	if f.Cost != 0 && f.Cost != usual {
		traits = append(traits, "COST "+strconv.FormatFloat(float64(f.Cost), 'g', -1, 32))
	}
	if f.Rows != 0 && f.Rows != 1000 {
		traits = append(traits, "ROWS "+strconv.FormatFloat(float64(f.Rows), 'g', -1, 32))
	}
	if support != "" {
		traits = append(traits, "SUPPORT "+support)
	}
	return traits
}

func standardBody(s *pgcatalog.Source, args []types.Datum) (types.Datum, error) {
	_, f := find(s, args[0].(uint32))
	return textOr(s.StandardBody(f).SQL), nil
}

func bodyText(s *pgcatalog.Source, f *catalog.Function) string {
	if body := s.StandardBody(f).SQL; body != "" {
		return body
	}
	tag := "$function$"
	if f.Kind == 'p' {
		tag = "$procedure$"
	}
	for n := 1; strings.Contains(f.Body, tag); n++ {
		tag = strings.TrimRight(tag, "$0123456789") + strconv.Itoa(n) + "$"
	}
	library := ""
	if f.Language == "c" {
		file, _ := s.Cell("pg_proc", f.OID, "probin").(string)
		library = "'" + file + "', "
	}
	return "AS " + library + tag + s.BodyText(f) + tag
}

// quoted writes the value of a setting; those that are lists have their names quoted
// one by one.
func quoted(name, value string) string {
	if name != "search_path" {
		return "'" + strings.ReplaceAll(value, "'", "''") + "'"
	}
	parts, _ := catalog.SplitList(value)
	for i, p := range parts {
		parts[i] = "'" + strings.ReplaceAll(p, "'", "''") + "'"
	}
	return strings.Join(parts, ", ")
}
