package setting

import (
	"slices"
	"strings"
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

// Catalogue holds the definitions by lower-case name. It never changes.
type Catalogue map[string]*Definition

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

// NewCatalogue builds the definitions; identity is that of the node.
func NewCatalogue(clusterID, nodeID, version string) Catalogue {
	c := Catalogue{}
	for _, group := range [][]Definition{effective(), fixed(clusterID, nodeID, version), ineffective(), standard()} {
		for _, d := range group {
			c[strings.ToLower(d.Name)] = &d
		}
	}
	return c
}

// WithNodes adds simnode.nodes to c and returns c.
func (c Catalogue) WithNodes() Catalogue {
	c[KeyNodes] = &Definition{KeyNodes, "", false, nil, "Shows the addresses of all nodes of the simulated cluster."}
	return c
}

// Sorted gives the definitions in SHOW ALL's order.
func (c Catalogue) Sorted() []*Definition {
	out := make([]*Definition, 0, len(c))
	for _, d := range c {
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
		{KeyApplicationName, "", true, checkASCII, "Sets the application name to be reported in statistics and logs."},
		{KeyByteaOutput, "hex", false, checkEnum("escape", "hex"), "Sets the output format for bytea."},
		{"client_encoding", "UTF8", true, checkEncoding, "Sets the client's character set encoding."},
		{KeyClientMin, "notice", false, checkLevel, "Sets the message levels that are sent to the client."},
		{"DateStyle", "ISO, MDY", true, checkDateStyle, "Sets the display format for date and time values."},
		{KeyDefaultDefer, "off", false, checkBool, "Sets the default deferrable status of new transactions."},
		{KeyDefaultIsolation, ReadCommitted, false, CheckIsolation, "Sets the transaction isolation level of each new transaction."},
		{KeyDefaultReadOnly, "off", true, checkBool, "Sets the default read-only status of new transactions."},
		{KeyFloatDigits, "1", false, checkInt(-15, 3, unitNone), "Sets the number of digits displayed for floating-point values."},
		{KeyIdleInTx, "0", false, millis, "Sets the maximum allowed idle time between queries, when in a transaction."},
		{KeyIdleSession, "0", false, millis, "Sets the maximum allowed idle time between queries, when not in a transaction."},
		{"IntervalStyle", "postgres", true, checkEnum("postgres", "postgres_verbose", "sql_standard", "iso_8601"), "Sets the display format for interval values."},
		{KeyLockTimeout, "0", false, millis, "Sets the maximum allowed duration of any wait for a lock."},
		{KeyReadAfter, "node", false, checkEnum("node", "cluster"), "Sets whose earlier commits a statement sees for certain: those of its node, or of all nodes."},
		{KeySearchPath, `"$user", public`, false, checkSearchPath, "Sets the schema search order for names that are not schema-qualified."},
		{KeyStatementTimeout, "0", false, millis, "Sets the maximum allowed duration of any statement."},
		{"TimeZone", "UTC", true, checkTimeZone, "Sets the time zone for displaying and interpreting time stamps."},
		{KeyTxDeferrable, "off", false, checkBool, "Whether to defer a read-only serializable transaction until it can be executed with no possible serialization failures."},
		{KeyTxIsolation, ReadCommitted, false, CheckIsolation, "Sets the current transaction's isolation level."},
		{KeyTxReadOnly, "off", false, checkBool, "Sets the current transaction's read-only status."},
	}
}

// fixed lists the settings that no client can change.
func fixed(clusterID, nodeID, version string) []Definition {
	return []Definition{
		{"block_size", "8192", false, nil, "Shows the size of a disk block."},
		{"in_hot_standby", "off", true, nil, "Shows whether hot standby is currently active."},
		{"integer_datetimes", "on", true, nil, "Shows whether datetimes are integer based."},
		{KeySuperuser, "on", true, nil, "Shows whether the current user is a superuser."},
		{"lc_collate", "en_US.UTF-8", false, nil, "Shows the collation order locale."},
		{"lc_ctype", "en_US.UTF-8", false, nil, "Shows the character classification and case conversion locale."},
		{"max_identifier_length", "63", false, nil, "Shows the maximum identifier length."},
		{"max_index_keys", "32", false, nil, "Shows the maximum number of index keys."},
		{"max_prepared_transactions", "0", false, nil, "Sets the maximum number of simultaneously prepared transactions."},
		{"server_encoding", "UTF8", true, nil, "Shows the server (database) character set encoding."},
		{"server_version", serverVersion, true, nil, "Shows the server version."},
		{"server_version_num", versionNumber, false, nil, "Shows the server version as an integer."},
		{KeyCurrentRole, "none", false, func(_, name string) (string, error) { return name, nil }, "Sets the current role."},
		{"default_with_oids", "off", false, checkBool, "WITH OIDS is no longer supported; this can only be false."},
		{KeyAuthorized, "", true, func(_, name string) (string, error) { return name, nil }, "Sets the session user name."},
		{"simnode.cluster_id", clusterID, true, nil, "Shows the simulated cluster that this node belongs to."},
		{"simnode.node_id", nodeID, true, nil, "Shows the number of this node."},
		{KeyPosition, "", false, nil, "Shows the LSN that this node has applied, and the durable end of the log."},
		{KeyReady, "", false, nil, "Shows whether this node can serve now; an error says why not."},
		{KeyRole, "", false, nil, "Shows what this node takes now; an error says why it takes nothing."},
		{"simnode.version", version, true, nil, "Shows the simulator's version."},
		{"wal_level", "replica", false, nil, "Sets the level of information written to the WAL."},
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
		{"check_function_bodies", "on", false, checkBool, "Check routine bodies during CREATE FUNCTION and CREATE PROCEDURE."},
		{"default_table_access_method", "heap", false, checkOnly("heap"), "Sets the default table access method for new tables."},
		{"default_text_search_config", "pg_catalog.english", false, checkSearchConfig, "Sets default text search configuration."},
		{"default_tablespace", "", false, checkOnly(""), "Sets the default tablespace to create tables and indexes in."},
		{"escape_string_warning", "on", false, checkBool, "Warn about backslash escapes in ordinary string literals."},
		{"jit", "on", false, checkBool, "Allow JIT compilation."},
		{"lc_messages", "C", false, checkOnly("C", "POSIX"), "Sets the language in which messages are displayed."},
		{"maintenance_work_mem", "64MB", false, memory, "Sets the maximum memory to be used for maintenance operations."},
		{"plan_cache_mode", "auto", false, checkEnum("auto", "force_generic_plan", "force_custom_plan"), "Controls the planner's selection of custom or generic plan."},
		{"row_security", "on", false, checkBool, "Enable row security."},
		{"session_replication_role", "origin", false, checkEnum("origin", "replica", "local"), "Sets the session's behavior for triggers and rewrite rules."},
		{"standard_conforming_strings", "on", true, checkOnly("on"), "Causes '...' strings to treat backslashes literally."},
		{"synchronize_seqscans", "on", false, checkBool, "Enable synchronized sequential scans."},
		{"synchronous_commit", "on", false, checkSynchronous, "Sets the current transaction's synchronization level."},
		{"work_mem", "4MB", false, memory, "Sets the maximum memory to be used for query workspaces."},
		{"xmloption", "content", false, checkEnum("content", "document"), "Sets whether XML data in implicit parsing and serialization operations is to be considered as documents or content fragments."},
	}
	for _, name := range on {
		out = append(out, Definition{name, "on", false, checkBool, "Has no effect: a node plans without costs."})
	}
	return out
}
