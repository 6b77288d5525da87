package setting

import (
	"iter"
	"slices"
	"strconv"
	"strings"
	"sync"
)

// Definition is what is known of one setting. check gives a value its canonical
// form or refuses it; nil means that no client may change the setting.
type Definition struct {
	Name        string // as SHOW writes it
	boot        string
	report      bool // ParameterStatus tells the client when it changes
	check       func(name, value string) (string, error)
	Description string
}

// Catalogue holds the definitions by lower-case name. It never changes once a session uses it.
type Catalogue struct {
	// shared has the definitions that all nodes of a version have in common. It belongs to the process.
	shared *sharedDefinitions
	// own has the node's definitions, which take precedence.
	own definitions
}

// definitions are by lower-case name.
type definitions map[string]*Definition

func (defs definitions) add(d Definition) { defs[strings.ToLower(d.Name)] = &d }

// sharedDefinitions never change.
type sharedDefinitions struct {
	all      definitions
	reported definitions // those of all that ParameterStatus tells
}

func share(all definitions) *sharedDefinitions {
	shared := &sharedDefinitions{all: all, reported: definitions{}}
	for key, d := range all {
		if d.report {
			shared.reported[key] = d
		}
	}
	return shared
}

// Names of settings that the session itself looks at, as keys of the catalogue.
const (
	KeyDateStyle        = "datestyle"
	KeyApplicationName  = "application_name"
	KeyByteaOutput      = "bytea_output"
	KeyClientMin        = "client_min_messages"
	KeyDefaultDefer     = "default_transaction_deferrable"
	KeyDefaultIsolation = "default_transaction_isolation"
	KeyDefaultReadOnly  = "default_transaction_read_only"
	KeyFloatDigits      = "extra_float_digits"
	KeyIdleInTx         = "idle_in_transaction_session_timeout"
	KeyIdleSession      = "idle_session_timeout"
	KeyLockTimeout      = "lock_timeout"
	KeySearchPath       = "search_path"
	keyStandardStrings  = "standard_conforming_strings"
	KeyStatementTimeout = "statement_timeout"
	KeyTimeZone         = "timezone"
	KeyTxDeferrable     = "transaction_deferrable"
	KeyTxIsolation      = "transaction_isolation"
	KeyTxReadOnly       = "transaction_read_only"

	KeyReady       = "simnode.ready"
	KeyNodes       = "simnode.nodes"
	KeyRole        = "simnode.role"
	KeyPosition    = "simnode.position"
	KeyReadAfter   = "simnode.read_after_write"
	KeyAuthorized  = "session_authorization"
	KeyCurrentRole = "role"
	KeySuperuser   = "is_superuser"
	serverVersion  = "15.0 (anywriter simnode)"
	versionNumber  = "150000"
	maxMillisRange = 1<<31 - 1
)

// Descriptions that many settings share. PostgreSQL's own sentences are not carried over.
const (
	noEffect = "Has no effect on a simulated node."
	constant = "Is the same on every simulated node."
)

// NewCatalogue builds the definitions; identity is that of the node.
func NewCatalogue(clusterID, nodeID, version string) Catalogue {
	c := Catalogue{shared: common(), own: definitions{}}
	c.add(Definition{"simnode.cluster_id", clusterID, true, nil, "Shows the simulated cluster that this node belongs to."})
	c.add(Definition{"simnode.node_id", nodeID, true, nil, "Shows the number of this node."})
	c.add(Definition{"simnode.version", version, true, nil, "Shows the simulator's version."})
	return c
}

// common has the definitions of PostgreSQL 15. Building them would be half of a node's start.
var common = sync.OnceValue(func() *sharedDefinitions {
	all := definitions{}
	for _, d := range slices.Concat(effective(), ineffective(), standard(standardSettings), fixed()) {
		all.add(d)
	}
	return share(all)
})

func (c Catalogue) add(d Definition) { c.own.add(d) }

// listed returns the definition of a key that SHOW ALL has, or nil.
func (c Catalogue) listed(key string) *Definition {
	if d := c.own[key]; d != nil {
		return d
	}
	return c.shared.all[key]
}

// over yields the node's own definitions, and those of shared that they don't replace.
func (c Catalogue) over(shared definitions) iter.Seq2[string, *Definition] {
	return func(yield func(string, *Definition) bool) {
		for key, d := range c.own {
			if !yield(key, d) {
				return
			}
		}
		for key, d := range shared {
			if c.own[key] == nil && !yield(key, d) {
				return
			}
		}
	}
}

// WithNodes adds simnode.nodes to c and returns c.
func (c Catalogue) WithNodes() Catalogue {
	c.add(Definition{KeyNodes, "", false, nil, "Shows the addresses of all nodes of the simulated cluster."})
	return c
}

// Sorted gives the definitions in SHOW ALL's order.
func (c Catalogue) Sorted() []*Definition {
	out := make([]*Definition, 0, len(c.shared.all)+len(c.own))
	for _, d := range c.over(c.shared.all) {
		out = append(out, d)
	}
	slices.SortFunc(out, func(a, b *Definition) int {
		return strings.Compare(strings.ToLower(a.Name), strings.ToLower(b.Name))
	})
	return out
}

// effective lists the settings that change what the session does.
func effective() []Definition {
	millis := checkInt(0, maxMillisRange, unitMillis)
	return []Definition{
		{KeyApplicationName, "", true, checkASCII, "The name that pg_stat_activity shows for the session."},
		{KeyByteaOutput, "hex", false, checkEnum("escape", "hex"), "How bytea is written as text."},
		{"client_encoding", "UTF8", true, checkEncoding, "UTF8 or SQL_ASCII."},
		{KeyClientMin, "notice", false, checkLevel, "The least severe notice that the client gets."},
		{"DateStyle", "ISO, MDY", true, checkDateStyle, "How dates are written, and the order of day and month."},
		{KeyDefaultDefer, "off", false, checkBool, "What transaction_deferrable begins with."},
		{KeyDefaultIsolation, ReadCommitted, false, CheckIsolation, "What transaction_isolation begins with."},
		{KeyDefaultReadOnly, "off", true, checkBool, "What transaction_read_only begins with."},
		{KeyFloatDigits, "1", false, checkInt(-15, 3, unitNone), "Above 0, floats are written exactly; otherwise they are rounded."},
		{KeyIdleInTx, "0", false, millis, "Ends a session that is silent for so long in a transaction."},
		{KeyIdleSession, "0", false, millis, "Ends a session that is silent for so long outside a transaction."},
		{"IntervalStyle", "postgres", true, checkEnum("postgres", "postgres_verbose", "sql_standard", "iso_8601"), "How intervals are written."},
		{KeyLockTimeout, "0", false, millis, "Fails a statement that waits so long for a lock."},
		{KeyReadAfter, "node", false, checkEnum("node", "cluster"), "Sets whose earlier commits a statement sees for certain: those of its node, or of all nodes."},
		{KeySearchPath, `"$user", public`, false, checkSearchPath, "The schemas in which a bare name is looked up."},
		{keyStandardStrings, "on", true, checkBool, "If off, a backslash is an escape character in every string literal."},
		{KeyStatementTimeout, "0", false, millis, "Cancels a statement that runs so long."},
		{"TimeZone", "UTC", true, checkTimeZone, "The zone in which timestamptz is read and written."},
		{KeyTxDeferrable, "off", false, checkBool, "Whether this transaction is DEFERRABLE."},
		{KeyTxIsolation, ReadCommitted, false, CheckIsolation, "The isolation level of this transaction."},
		{KeyTxReadOnly, "off", false, checkBool, "Whether this transaction refuses writes."},
	}
}

// fixed lists the settings that no client can change.
func fixed() []Definition {
	return []Definition{
		{"block_size", "8192", false, nil, constant},
		{"in_hot_standby", "off", true, nil, "Whether this node is a replica."},
		{"integer_datetimes", "on", true, nil, constant},
		{KeySuperuser, "on", true, nil, "Whether the present role bypasses privileges."},
		{"lc_collate", "en_US.UTF-8", false, nil, constant},
		{"lc_ctype", "en_US.UTF-8", false, nil, constant},
		{"max_identifier_length", "63", false, nil, constant},
		{"max_index_keys", "32", false, nil, constant},
		{"max_prepared_transactions", "0", false, nil, constant},
		{"server_encoding", "UTF8", true, nil, constant},
		{"server_version", serverVersion, true, nil, constant},
		{"server_version_num", versionNumber, false, nil, constant},
		{KeyCurrentRole, "none", false, func(_, name string) (string, error) { return name, nil }, "The role of SET ROLE."},
		{"default_with_oids", "off", false, checkBool, constant},
		{KeyAuthorized, "", true, func(_, name string) (string, error) { return name, nil }, "The role of SET SESSION AUTHORIZATION."},
		{KeyPosition, "", false, nil, "Shows the LSN that this node has applied, and the durable end of the log."},
		{KeyReady, "", false, nil, "Shows whether this node can serve now; an error says why not."},
		{KeyRole, "", false, nil, "Shows what this node takes now; an error says why it takes nothing."},
		{"wal_level", "replica", false, nil, constant},
	}
}

// ineffective lists settings that clients and their tools set as a matter of
// course and that mean nothing to a node that keeps its data in memory: taking
// them changes no result. synchronous_commit is one of them: a commit is always
// on the quorum before it is answered.
func ineffective() []Definition {
	memory := checkInt(64, maxMillisRange, unitKilobytes)
	on := []string{"enable_bitmapscan", "enable_hashagg", "enable_hashjoin", "enable_indexonlyscan", "enable_indexscan", "enable_material", "enable_mergejoin", "enable_nestloop", "enable_seqscan", "enable_sort"}
	out := []Definition{
		{"check_function_bodies", "on", false, checkBool, "Whether a new function has its body checked."},
		{"default_table_access_method", "heap", false, checkOnly("heap"), noEffect},
		{"default_text_search_config", "pg_catalog.english", false, checkSearchConfig, "The configuration that text search uses if none is named."},
		{"default_tablespace", "", false, checkOnly(""), noEffect},
		{"escape_string_warning", "on", false, checkBool, noEffect},
		{"jit", "on", false, checkBool, noEffect},
		{"lc_messages", "C", false, checkOnly("C", "POSIX"), noEffect},
		{"maintenance_work_mem", "64MB", false, memory, noEffect},
		{"plan_cache_mode", "auto", false, checkEnum("auto", "force_generic_plan", "force_custom_plan"), noEffect},
		{"row_security", "on", false, checkBool, "If off, a query that a policy would filter fails."},
		{"session_replication_role", "origin", false, checkEnum("origin", "replica", "local"), "Which triggers fire."},
		{"synchronize_seqscans", "on", false, checkBool, noEffect},
		{"synchronous_commit", "on", false, checkEnum("local", "remote_write", "remote_apply", "on", "off"), noEffect},
		{"work_mem", "4MB", false, memory, noEffect},
		{"xmloption", "content", false, checkOnly("content"), constant},
	}
	for _, name := range on {
		out = append(out, Definition{name, "on", false, checkBool, "Has no effect: a node plans without costs."})
	}
	return out
}

// WithMaxConnections makes c show a node's limit as max_connections, and returns c.
func (c Catalogue) WithMaxConnections(limit int) Catalogue {
	c.setBoot("max_connections", strconv.Itoa(limit))
	return c
}

// setBoot changes the value with which sessions begin.
func (c Catalogue) setBoot(key, value string) {
	d := *c.listed(key) // other catalogues may share the definition
	d.boot = value
	c.add(d)
}
