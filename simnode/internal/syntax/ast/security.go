package ast

// CreateRole is CREATE ROLE, CREATE USER and CREATE GROUP.
type CreateRole struct {
	Name    string
	User    bool // User is set for CREATE USER, whose role can log in unless the options say otherwise
	Options []RoleOption
}

// AlterRole is ALTER ROLE with options; without any, its settings change.
type AlterRole struct {
	Role    Role
	Options []RoleOption
}

// DropRole is DROP ROLE.
type DropRole struct {
	Roles    []Role
	IfExists bool
}

// RoleOption is an attribute of a role.
type RoleOption struct {
	Number int32  // of CONNECTION LIMIT
	Text   string // of VALID UNTIL
	Name   string // as the grammar calls it: superuser, canlogin …
	On     bool
	Roles  []Role // of IN ROLE and ROLE
}

// Grant is GRANT and REVOKE on objects and of roles, and ALTER DEFAULT PRIVILEGES.
type Grant struct {
	Revoke bool
	// Default is ALTER DEFAULT PRIVILEGES.
	Default    bool
	OfRoles    bool // the privileges are roles
	Privileges []string
	Columns    [][]string // of each privilege; nil for the whole object
	Kind       ObjectKind
	Option     bool   // WITH GRANT OPTION, or GRANT OPTION FOR
	For        []Role // of ALTER DEFAULT PRIVILEGES
	Objects    []Object
	Schemas    []string // of ALL … IN SCHEMA
	Grantees   []Role
	Membership MembershipOptions // with OfRoles
	// Grantor is the role of GRANTED BY, or nil.
	Grantor *Role
	// Cascade also revokes the memberships that were granted by way of this one.
	Cascade bool
}

// MembershipOptions are the options of the grant of a role; nil if not given. REVOKE … OPTION FOR
// gives false.
type MembershipOptions struct{ Admin, Inherit, Set *bool }

// CreateExtension is CREATE EXTENSION.
type CreateExtension struct {
	Name        string
	IfNotExists bool
	Schema      string
	Version     string
}

// UpdateExtension is ALTER EXTENSION … UPDATE.
type UpdateExtension struct {
	Name    string
	Version string // "" for the default version
}

func (*UpdateExtension) command() {}
func (*CreateRole) command()      {}
func (*AlterRole) command()       {}
func (*DropRole) command()        {}
func (*Grant) command()           {}
func (*CreateExtension) command() {}

// Tag implements Definition.
func (*CreateRole) Tag() string { return "CREATE ROLE" }

// Tag implements Definition.
func (*AlterRole) Tag() string { return "ALTER ROLE" }

// Tag implements Definition.
func (*DropRole) Tag() string { return "DROP ROLE" }

// Tag implements Definition.
func (g *Grant) Tag() string {
	word := "GRANT"
	if g.Revoke {
		word = "REVOKE"
	}
	switch {
	case g.Default:
		return "ALTER DEFAULT PRIVILEGES"
	case g.OfRoles:
		return word + " ROLE"
	}
	return word
}

// Tag implements Definition.
func (*CreateExtension) Tag() string { return "CREATE EXTENSION" }

// Policy is CREATE POLICY and ALTER POLICY.
type Policy struct {
	Verb         string // CREATE or ALTER
	Name         string
	Table        TableName
	Command      string // all, select, insert, update or delete
	Restrictive  bool
	Roles        []Role
	Using, Check string // SQL, "" for none
}

// AlterSettings is ALTER ROLE … SET and ALTER DATABASE … SET.
type AlterSettings struct {
	What     string // ROLE or DATABASE
	Role     *Role  // nil for all
	Database string // "" for all
	Set      *Set
}

// Owned is DROP OWNED and REASSIGN OWNED.
type Owned struct {
	Verb    string // DROP or REASSIGN
	Roles   []Role
	To      Role
	Cascade bool
}

func (*Policy) command() {}

// Tag implements Definition.
func (n *Policy) Tag() string { return n.Verb + " POLICY" }

func (*AlterSettings) command() {}

// Tag implements Definition.
func (n *AlterSettings) Tag() string { return "ALTER " + n.What }

func (*Owned) command() {}

// Tag implements Definition.
func (n *Owned) Tag() string { return n.Verb + " OWNED" }

// Tag implements Definition.
func (*UpdateExtension) Tag() string { return "ALTER EXTENSION" }
