package catalog

// systemKeys are the primary keys of those catalogs of PostgreSQL 15 that have no column oid.
var systemKeys = map[string][]string{
	"pg_aggregate":          {"aggfnoid"},
	"pg_attribute":          {"attrelid", "attnum"},
	"pg_auth_members":       {"roleid", "member"},
	"pg_db_role_setting":    {"setdatabase", "setrole"},
	"pg_description":        {"objoid", "classoid", "objsubid"},
	"pg_foreign_table":      {"ftrelid"},
	"pg_index":              {"indexrelid"},
	"pg_inherits":           {"inhrelid", "inhseqno"},
	"pg_init_privs":         {"objoid", "classoid", "objsubid"},
	"pg_largeobject":        {"loid", "pageno"},
	"pg_partitioned_table":  {"partrelid"},
	"pg_range":              {"rngtypid"},
	"pg_replication_origin": {"roident"},
	"pg_seclabel":           {"objoid", "classoid", "objsubid", "provider"},
	"pg_sequence":           {"seqrelid"},
	"pg_shdescription":      {"objoid", "classoid"},
	"pg_shseclabel":         {"objoid", "classoid", "provider"},
	"pg_statistic":          {"starelid", "staattnum", "stainherit"},
	"pg_statistic_ext_data": {"stxoid", "stxdinherit"},
	"pg_subscription_rel":   {"srrelid", "srsubid"},
	"pg_ts_config_map":      {"mapcfg", "maptokentype", "mapseqno"},
}

// KeyColumns returns the columns of the primary key, nil if there is none. A catalog has one, though
// it has no index here.
func (t *Table) KeyColumns() (out []int) {
	if key := t.DeclaredPrimary(); key != nil {
		return key.Columns
	}
	if t.system != KindTable || t.Schema != SchemaCatalog {
		return nil
	}
	if i, ok := t.Column("oid"); ok {
		return []int{i}
	}
	for _, name := range systemKeys[t.Name] {
		i, _ := t.Column(name)
		out = append(out, i)
	}
	return out
}
