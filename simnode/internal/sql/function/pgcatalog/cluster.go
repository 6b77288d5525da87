package pgcatalog

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
	"github.com/anywriter/anywriter/simnode/internal/cache/lock"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/value/sysid"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

func (s *Source) namespaces(to *rows) error {
	kept := to.all[:0:0]
	for _, row := range to.all {
		if row[to.at["oid"]] != catalog.SchemaPublicOID {
			kept = append(kept, row)
		}
	}
	to.all = kept
	for _, r := range catalog.OfKind(s.Reader, catalog.KindSchema) {
		to.add("oid", r.OID, "nspname", r.Name, "nspowner", s.owner(r.Namespace.Owner), "nspacl", s.acl(r.Namespace.ACL, r.Namespace.Owner))
	}
	return nil
}

func (s *Source) extensions(to *rows) error {
	for _, r := range catalog.OfKind(s.Reader, catalog.KindExtension) {
		to.add("oid", r.OID, "extname", r.Name, "extowner", s.owner(r.Owner()), "extnamespace", s.schema(r.Extension.Schema),
			"extrelocatable", true, "extversion", r.Extension.Version)
	}
	return nil
}

func (s *Source) sequences(to *rows) error {
	for _, r := range s.relations(catalog.KindSequence) {
		q := r.Sequence
		to.add("seqrelid", r.OID, "seqtypid", q.Type, "seqstart", q.Start, "seqincrement", q.Increment, "seqmax", q.Max, "seqmin", q.Min,
			"seqcache", max(q.Cache, 1), "seqcycle", q.Cycle)
	}
	return nil
}

func (s *Source) roles(to *rows) error {
	unlimited := int32(-1)
	for _, r := range catalog.AllRoles(s.Roles, s.Reader) {
		all := r.Super && catalog.StoredRole(s.Reader, r.Name) == nil // the cluster was started with it
		to.add("oid", r.OID, "rolname", r.Name, "rolsuper", r.Super, "rolinherit", !r.NoInherit,
			"rolcreaterole", all || r.CreateRole, "rolcreatedb", all || r.CreateDB,
			"rolcanlogin", r.Login, "rolreplication", all || r.Replication, "rolbypassrls", all || r.BypassRLS,
			"rolconnlimit", *cmp.Or(r.Connections, &unlimited), "rolvaliduntil", fixedValue(types.Timestamptz, cmp.Or(r.ValidUntil, pgdata.Null)))
	}
	return nil
}

func (s *Source) sharedComments(to *rows) error {
	for _, d := range s.entries(catalog.ClassDatabase) {
		if d.Comment != "" {
			to.add("objoid", d.OID, "classoid", catalog.SystemTable("pg_database").OID, "description", d.Comment)
		}
	}
	for _, r := range s.relations(catalog.KindRole) {
		if r.Role.Comment != "" {
			to.add("objoid", r.OID, "classoid", catalog.SystemTable("pg_authid").OID, "description", r.Role.Comment)
		}
	}
	return nil
}

// encodingUTF8 is pg_enc's number for it.
const encodingUTF8 int32 = 6

func (s *Source) databases(to *rows) error {
	for _, d := range s.entries(catalog.ClassDatabase) {
		locale := "en_US.UTF-8"
		if d.ByteOrder() {
			locale = "C"
		}
		to.add("oid", d.OID, "datname", d.Name, "datdba", s.owner(d.Owner), "encoding", encodingUTF8, "datlocprovider", "c",
			"datacl", s.acl(d.ACL, d.Owner), "datistemplate", d.IsTemplate(), "datallowconn", d.AllowsConnections(),
			"datconnlimit", int32(d.ConnectionLimit()), "dattablespace", uint32(1663), "datcollate", locale, "datctype", locale)
	}
	return nil
}

func (s *Source) activities(to *rows) error {
	if s.Session == nil || s.Session.Activities == nil {
		return nil
	}
	at := func(t time.Time) types.Datum {
		if t.IsZero() {
			return nil
		}
		return t
	}
	claims := s.Session.Backend.Claims()
	for _, a := range s.Session.Activities() {
		cells := []any{
			"datid", a.DatabaseOID, "datname", a.Database, "pid", int32(a.PID), "usesysid", s.owner(a.User), "usename", a.User,
			"application_name", a.Application, "client_port", int32(-1), "backend_start", at(a.Began), "xact_start", at(a.TxBegan),
			"query_start", at(a.QueryBegan), "state_change", at(a.Changed), "state", a.State, "query", a.Query, "backend_type", "client backend",
		}
		if a.Transaction != 0 {
			cells = append(cells, "backend_xid", sysid.ID{OID: types.XID, Number: a.Transaction})
		}
		if a.State != "active" {
			cells = append(cells, "wait_event_type", "Client", "wait_event", "ClientRead")
		} else if i := slices.IndexFunc(claims, func(c lock.Claim) bool { return c.PID == a.PID && c.Waiting }); i >= 0 {
			cells = append(cells, "wait_event_type", "Lock", "wait_event", lockType(claims[i]))
		}
		to.add(cells...)
	}
	return nil
}

func (s *Source) statements(to *rows) error {
	if s.Session == nil || s.Session.Statements == nil {
		return nil
	}
	for _, p := range s.Session.Statements() {
		var results types.Datum
		if p.Results != nil {
			results = s.regtypes(p.Results)
		}
		to.add("name", p.Name, "statement", p.Text, "prepare_time", p.Made, "parameter_types", s.regtypes(p.Params), "result_types", results,
			"from_sql", p.FromSQL, "generic_plans", int64(0), "custom_plans", int64(0))
	}
	return nil
}

func (s *Source) regtypes(oids []types.OID) types.Datum {
	out := make([]types.Datum, len(oids))
	for i, oid := range oids {
		out[i] = types.Object{Of: types.RegtypeOID, OID: oid, Name: s.ObjectName(types.RegtypeOID, oid)}
	}
	return types.NewArray(types.RegtypeOID, out)
}

func (s *Source) cursors(to *rows) error {
	if s.Session == nil || s.Session.Cursors == nil {
		return nil
	}
	for _, c := range s.Session.Cursors() {
		to.add("name", c.Name, "statement", c.Text, "is_holdable", c.Hold, "is_binary", c.Binary, "is_scrollable", c.Scroll, "creation_time", c.Made)
	}
	return nil
}

// settings are those that SHOW ALL lists.
func (s *Source) settings(to *rows) error {
	if s.Session == nil || s.Session.Settings == nil {
		return nil
	}
	known := catalog.ServerVersion(s.Reader).Settings()
	for _, v := range s.Session.Settings() {
		k := known[v.Name]
		v.Value = inUnit(v.Value, k.Unit)
		to.add("name", v.Name, "setting", v.Value, "short_desc", v.Description, "context", cmp.Or(k.Context, "user"),
			"vartype", cmp.Or(k.Type, "string"), "unit", textOr(k.Unit), "enumvals", texts(k.Choices),
			"source", "default", "boot_val", v.Value, "reset_val", v.Value, "pending_restart", false)
	}
	return nil
}

// units has those of settings in bytes or microseconds.
var units = map[string]float64{
	"B": 1, "kB": 1 << 10, "8kB": 8 << 10, "MB": 1 << 20, "GB": 1 << 30, "TB": 1 << 40, "us": 1, "ms": 1e3, "s": 1e6, "min": 60e6, "h": 3600e6, "d": 86400e6,
}

// inUnit turns a value such as 4MB into a number of the parameter's unit.
func inUnit(value, unit string) string {
	own := strings.TrimLeft(value, "0123456789")
	n, err := strconv.ParseFloat(strings.TrimSuffix(value, own), 64)
	if err != nil || units[own] == 0 || units[unit] == 0 {
		return value
	}
	return strconv.FormatFloat(n*units[own]/units[unit], 'f', -1, 64)
}
