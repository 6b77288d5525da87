package systems

import (
	"slices"
	"strings"

	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/schema/privilege"
	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
	"github.com/anywriter/anywriter/simnode/internal/sql/function/pgcatalog"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// privileges are the functions that ask for permissions.
func privileges() map[string]core.Code {
	out := map[string]core.Code{"row_security_active": over(rowSecurityActive), "row_security_active_name": over(rowSecurityActive)}
	for _, p := range pgdata.Procs() {
		if !strings.HasPrefix(p.Source, "has_") && !strings.HasPrefix(p.Source, "pg_has_role") {
			continue
		}
		out[p.Source] = over(func(s *pgcatalog.Source, args []types.Datum) (types.Datum, error) {
			if p.Name == "pg_has_role" {
				return hasRole(s, args)
			}
			return hasPrivilege(s, strings.TrimSuffix(strings.TrimPrefix(p.Name, "has_"), "_privilege"), args)
		})
	}
	return out
}

// hasPrivilege is has_table_privilege and its kin. The arguments are perhaps a user, the object,
// perhaps a column, and a list of privileges of which one is enough.
func hasPrivilege(s *pgcatalog.Source, of string, args []types.Datum) (d types.Datum, err error) {
	user := privilege.Of(s.Reader, s.Session.User)
	if len(args) == 4 || len(args) == 3 && of != "column" {
		if user, err = userNamed(s, args[0]); err != nil {
			return nil, err
		}
		args = args[1:]
	}
	objects, err := objectsAsked(s, of, args)
	if objects == nil {
		return nil, err
	}
	has := false
	for word := range strings.SplitSeq(args[len(args)-1].(string), ",") {
		plain, option := strings.CutSuffix(strings.ToLower(strings.TrimSpace(word)), " with grant option")
		right := privilege.Letter(plain)
		if !privilege.Known(s.Reader, plain) {
			return nil, privilege.WithVersionHint(sqlerr.New("22023", "unrecognized privilege type: \"%s\"", strings.TrimSpace(word)), plain)
		}
		for _, o := range objects {
			has = has || option && user.MayGrant(o, right) || !option && user.Has(o, right)
		}
	}
	return has, nil
}

func userNamed(s *pgcatalog.Source, d types.Datum) (*privilege.User, error) {
	name, byName := d.(string)
	for _, r := range catalog.AllRoles(s.Roles, s.Reader) {
		if d == r.Name || d == r.OID {
			return privilege.Of(s.Reader, r.Name), nil
		}
	}
	switch {
	case !byName || name == "public":
		return privilege.Public(s.Reader), nil
	case name == s.Session.SessionUser:
		return nil, nil
	}
	return nil, sqlerr.New("42704", "role \"%s\" does not exist", name).ForRole(name)
}

// objectsAsked returns the objects on any of which a privilege counts; nil for an unknown OID.
func objectsAsked(s *pgcatalog.Source, of string, args []types.Datum) (_ []privilege.Object, err error) {
	oid, _ := args[0].(uint32)
	name, byName := args[0].(string)
	switch of {
	case "table", "sequence", "column", "any_column":
		return relationAsked(s, of, args)
	case "database":
		d, err := databaseAsked(s, args[0])
		if d == nil {
			return nil, err
		}
		return []privilege.Object{privilege.OnDatabase(d)}, nil
	case "schema":
		name = catalog.QuoteIdentifier(name)
	}
	kind := map[string]types.OID{"schema": types.RegnamespaceOID, "type": types.RegtypeOID, "function": types.RegprocedureOID}[of]
	if byName && kind != 0 {
		if oid, err = s.ObjectNamed(kind, name); err != nil {
			return nil, err
		}
	}
	if p := pgdata.ProcByOID(oid); p != nil && of == "function" && oid < catalog.FirstUserOID {
		return []privilege.Object{privilege.OnBuiltin(s.Reader, p)}, nil
	}
	if toast, ok := catalog.FindSchema(s.Reader, "pg_toast"); ok && of == "schema" && oid == toast.OID {
		return []privilege.Object{privilege.On(s.Reader, toast.Relation())}, nil
	}
	if rel, ok := s.Reader.RelationByOID(oid); ok && rel.Kind != catalog.KindArrayType {
		return []privilege.Object{privilege.On(s.Reader, rel)}, nil
	} else if ok || oid < catalog.FirstUserOID { // all may use what PostgreSQL brings along
		return []privilege.Object{{ACL: catalog.ACL{{Role: catalog.Public, Rights: "UX"}}}}, nil
	}
	if f, ok := catalog.FunctionByOID(s.Reader, oid); ok {
		return []privilege.Object{privilege.OnFunction(f)}, nil
	}
	return nil, nil
}

// databaseAsked finds a database by its name or OID; nil for an unknown OID.
func databaseAsked(s *pgcatalog.Source, arg types.Datum) (*catalog.Entry, error) {
	if name, byName := arg.(string); byName {
		return catalog.FindDatabase(s.Reader, name)
	}
	return catalog.DatabaseByOID(s.Reader, arg.(uint32)), nil
}

func relationAsked(s *pgcatalog.Source, of string, args []types.Datum) ([]privilege.Object, error) {
	oid, ok := args[0].(uint32)
	if !ok {
		class, err := s.ClassNamed(args[0].(string))
		if err != nil {
			return nil, err
		}
		oid = class.OID
	}
	if _, ok := catalog.Auxiliary(oid); ok {
		return []privilege.Object{{Kind: 'r'}}, nil
	}
	rel, ok := s.Relation(oid)
	if !ok {
		return nil, nil
	}
	out := []privilege.Object{privilege.On(s.Reader, rel)}
	if rel.Table == nil || !strings.HasSuffix(of, "column") {
		return out, nil
	}
	for i, c := range rel.Table.Columns {
		if of == "any_column" || args[1] == c.Name || args[1] == rel.Table.Number(i) {
			out = append(out, privilege.Object{Kind: 'c', Owner: rel.Table.Owner, ACL: c.ACL})
		}
	}
	if name, byName := args[1].(string); byName && of == "column" && len(out) == 1 {
		return nil, sqlerr.New("42703", "column \"%s\" of relation \"%s\" does not exist", name, rel.Name)
	}
	return out, nil
}

func rowSecurityActive(s *pgcatalog.Source, args []types.Datum) (types.Datum, error) {
	oid, ok := args[0].(uint32)
	if !ok {
		class, err := s.ClassNamed(args[0].(string))
		if err != nil {
			return nil, err
		}
		oid = class.OID
	}
	return slices.ContainsFunc(catalog.Tables(s.Reader, []uint32{oid}), func(t *catalog.Table) bool {
		_, secured := t.PoliciesFor(s.Reader, s.Session.User)
		return secured
	}), nil
}

// hasRole is pg_has_role. A superuser has every role.
func hasRole(s *pgcatalog.Source, args []types.Datum) (d types.Datum, err error) {
	if len(args) == 2 {
		args = append([]types.Datum{s.Session.User}, args...)
	}
	var oids [2]uint32
	for i := range oids {
		if oid, ok := args[i].(uint32); ok {
			oids[i] = oid
		} else if args[i] == s.Session.User {
			oids[i] = catalog.RoleOID(s.Roles, s.Reader, s.Session.User)
		} else if oids[i], err = s.ObjectNamed(types.RegroleOID, catalog.QuoteIdentifier(args[i].(string))); err != nil {
			return nil, err
		}
	}
	rel, ok := s.Reader.RelationByOID(oids[0])
	has := ok && rel.Role != nil && rel.Role.Super || slices.ContainsFunc(s.Roles, func(r catalog.Role) bool { return r.OID == oids[0] && r.Super })
	for word := range strings.SplitSeq(args[2].(string), ",") {
		word = strings.TrimSpace(word)
		name, option, withOption := strings.Cut(strings.ToLower(word), " with ")
		via := map[string]catalog.Via{"member": catalog.ViaAny, "usage": catalog.ViaInherit, "set": catalog.ViaSet}[name]
		switch {
		case via == 0, withOption && option != "admin option" && option != "grant option":
			return nil, sqlerr.New("22023", "unrecognized privilege type: \"%s\"", word)
		case withOption:
			has = has || catalog.IsAdmin(s.Reader, oids[0], oids[1], catalog.ViaAny)
		default:
			has = has || slices.Contains(catalog.RolesOf(s.Reader, oids[0], via), oids[1])
		}
	}
	return has, nil
}
