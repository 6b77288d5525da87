package catalog

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
)

// Role is a role of the cluster, as pg_roles shows it.
type Role struct {
	OID                                                     uint32
	Name                                                    string
	Super                                                   bool
	Login                                                   bool
	NoInherit, CreateRole, CreateDB, Replication, BypassRLS bool `json:",omitempty"`

	// Connections and ValidUntil are only shown. Nil and "" mean no limit.
	Connections *int32 `json:",omitempty"`
	ValidUntil  string `json:",omitempty"`
	Comment     string `json:",omitempty"`
}

// Relation is the role's row in the system table.
func (r *Role) Relation() *Relation {
	return &Relation{OID: r.OID, Name: r.Name, Kind: KindRole, Role: r}
}

// AllRoles gives the roles that the cluster was started with and those that CREATE ROLE has
// made.
func AllRoles(first []Role, r Reader) []Role {
	out := slices.Clone(first)
	if r != nil {
		for _, rel := range OfKind(r, KindRole) {
			out = append(out, *rel.Role)
		}
	}
	return out
}

// Bootstrap is the role that owns what nobody else does.
const (
	Bootstrap           = "postgres"
	bootstrapOID uint32 = 10
	// publicOwner owns the schema public, as since PostgreSQL 15.
	publicOwner           = "pg_database_owner"
	publicOwnerOID uint32 = 6171
)

// pg_monitor, and the roles that it is a member of.
const (
	monitorOID      uint32 = 3373
	readSettingsOID uint32 = 3374
	readStatsOID    uint32 = 3375
	scanTablesOID   uint32 = 3377
)

// MaintainOID is the role pg_maintain of version 17, which has MAINTAIN on every table.
const MaintainOID uint32 = 6337

// Roles is RolesAt for version 15.
func Roles(names []string) []Role { return RolesAt(pgdata.V15, names) }

// RolesAt gives the roles of a cluster: the bootstrap role, those that its version of PostgreSQL
// brings along, and the ones named, in the order of their names. Those are superusers.
func RolesAt(v pgdata.Version, names []string) []Role {
	roles := []Role{
		{OID: bootstrapOID, Name: Bootstrap, Super: true, Login: true},
		{OID: monitorOID, Name: "pg_monitor"},
		{OID: readSettingsOID, Name: "pg_read_all_settings"},
		{OID: readStatsOID, Name: "pg_read_all_stats"},
		{OID: scanTablesOID, Name: "pg_stat_scan_tables"},
		{OID: 4200, Name: "pg_signal_backend"},
		{OID: 4544, Name: "pg_checkpoint"},
		{OID: 4569, Name: "pg_read_server_files"},
		{OID: 4570, Name: "pg_write_server_files"},
		{OID: 4571, Name: "pg_execute_server_program"},
		{OID: publicOwnerOID, Name: publicOwner},
		{OID: 6181, Name: "pg_read_all_data"},
		{OID: 6182, Name: "pg_write_all_data"},
	}
	if v >= pgdata.V16 {
		roles = append(roles, Role{OID: 4550, Name: "pg_use_reserved_connections"}, Role{OID: 6304, Name: "pg_create_subscription"})
	}
	if v >= pgdata.V17 {
		roles = append(roles, Role{OID: MaintainOID, Name: "pg_maintain"})
	}
	if v >= pgdata.V18 {
		roles = append(roles, Role{OID: 6392, Name: "pg_signal_autovacuum_worker"})
	}
	oid := FirstUserOID
	for _, name := range slices.Compact(slices.Sorted(slices.Values(names))) {
		if name != Bootstrap {
			roles = append(roles, Role{OID: oid, Name: name, Super: true, Login: true})
			oid++
		}
	}
	return roles
}

// RoleName is pg_get_userbyid().
func RoleName(roles []Role, oid uint32) string {
	for _, r := range roles {
		if r.OID == oid {
			return r.Name
		}
	}
	return fmt.Sprintf("unknown (OID=%d)", oid)
}

// RoleOID finds a role by its name. What has no owner, or one that is no more, is
// the bootstrap role's.
func RoleOID(roles []Role, r Reader, name string) uint32 {
	for _, r := range roles {
		if r.Name == name {
			return r.OID
		}
	}
	if name == publicOwner {
		return publicOwnerOID
	}
	if r != nil {
		if rel, ok := r.RelationByName(Space("", KindRole), name); ok {
			return rel.OID
		}
	}
	return bootstrapOID
}

// LimitedRole finds a role that is no superuser, or may cease to be one: one of PostgreSQL's own, such as
// pg_read_all_data, or a StoredRole. It returns nil for any other name. r may be nil.
func LimitedRole(r Reader, name string) *Role {
	if r == nil || name == "" || name == Bootstrap {
		return nil
	}
	if strings.HasPrefix(name, "pg_") {
		for _, role := range RolesAt(ServerVersion(r), nil) {
			if role.Name == name {
				return &role
			}
		}
	}
	return StoredRole(r, name)
}

// StoredRole finds a role that CREATE ROLE has made; nil for any other. For a name from DroppedRole
// it returns a role without attributes.
func StoredRole(r Reader, name string) *Role {
	if number, ok := strings.CutPrefix(name, droppedPrefix); ok {
		oid, _ := strconv.ParseUint(number, 10, 32)
		return &Role{OID: uint32(oid), Name: name}
	}
	if rel, ok := r.RelationByName(Space("", KindRole), name); ok {
		return rel.Role
	}
	return nil
}

// droppedPrefix begins no name that a client can write.
const droppedPrefix = "\x00"

// DroppedRole returns the name under which a session goes on after its role was dropped. It has
// the privileges of PUBLIC.
func DroppedRole(oid uint32) string { return droppedPrefix + strconv.FormatUint(uint64(oid), 10) }

// CheckRole returns 42704 for a name from DroppedRole.
func CheckRole(name string) error {
	if number, ok := strings.CutPrefix(name, droppedPrefix); ok {
		return sqlerr.New("42704", "invalid role OID: %s", number)
	}
	return nil
}
