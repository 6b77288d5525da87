package engine

import (
	"strings"
	"time"
)

// Profile is what a client does differently for one kind of server. The zero
// value is the profile of a server that said nothing about itself: it is asked
// plain questions, and nothing is assumed of it. Profiles are shared: don't
// change what their slices and pointers refer to.
type Profile struct {
	// Name is the value of the DSN's engine key, or "" for the zero value.
	Name string
	// Probe asks a server whether it takes work: one command, without
	// parameters.
	Probe string
	// ProbeFallback replaces Probe if the role lacks a privilege for that, and has the same answers.
	// Empty if there is no such query.
	ProbeFallback string
	// Roles is set if the probe's answer is one text that says whether the server
	// takes writes: "writer", "writer, read-only by choice" (of the client, its
	// role or its database), "read-only", "standby" or "no majority". Of other
	// servers it is believed until they refuse a write.
	Roles bool
	// NoReadOnlyNodes is set if no server refuses writes that the others take. A refused write
	// then says nothing about its server.
	NoReadOnlyNodes bool
	// SharedStorage is set if one server takes writes and its standbys read the same storage. A
	// promotion among them loses no commit and shuts the old writer out, so there are no
	// timelines. A failover to a copy of the storage, as in another Region, can lose commits.
	SharedStorage bool
	// Timeline asks a server that takes writes for a whole number that grows with
	// each promotion among the servers that have the same System.
	// Empty if there is no such thing.
	Timeline string
	// History is like Timeline, but a standby answers it too, with the timeline that it
	// has reached.
	History string
	// Progress asks a server how far replication is. It answers with one row: the end of
	// its own part of Identity, which changes when it restarts; the position up to which it
	// has written or, as a standby, replayed the log; a standby's position of receipt,
	// whether its replication has stopped, and the seconds since the last commit that it has
	// replayed, or on a primary since its start;
	// the names of the logical slots that it reads on other servers; and its own
	// such slots, each as name:position:active; whether a subscription has yet to copy a
	// table; and whether an enabled subscription isn't streaming. Lists are comma-separated. With
	// SharedStorage the row says only whether the server is a standby, and its lag in
	// milliseconds. The two lists of slots, and whether a subscription isn't streaming, may follow.
	// Empty if the servers don't lag, or can't tell.
	Progress string
	// ProgressFallback replaces Progress if the server refuses that. It needs fewer privileges, and
	// with SharedStorage it misses the subscriptions. Empty if there is no such query.
	ProgressFallback string
	// Peers asks a server of a cluster whose servers have different identifiers for one
	// row: whether it is the coordinator, or NULL if there is none, and the comma-separated
	// addresses of all nodes. Two servers that list the same address belong together. If Identity
	// gives the profile's Name as the cluster, the role may not ask, and the server belongs with
	// any server of its engine. Empty for other engines.
	Peers string
	// Identity asks a server who it is. It answers with one row of three texts:
	// what is the same on every server of a cluster, what is the server's alone,
	// and a comma-separated list of replication extensions that Refine looks
	// at. NULL is "not known". Empty if the profile's servers say it in
	// ParameterStatus messages, or not at all.
	Identity string
	// IdentityFallback replaces Identity if the server refuses that. It needs no privileges,
	// and doesn't tell the server's cluster. Empty if there is no such query.
	IdentityFallback string
	// ClusterParameter and NodeParameter are the names of the parameters that a
	// server reports its identity by; empty if Identity asks for it.
	ClusterParameter, NodeParameter string
	// Reset undoes session state in one round trip. Its commands are separated by "; ", which
	// stands nowhere else: where Pgpool-II may be in between, the driver sends them one by one.
	// It leaves prepared statements alone, because a client's statement cache believes in them.
	// The exception is a profile with AfterReset.
	Reset string
	// ResetKeepingSequences, if not empty, replaces Reset unless session_reset is strict. It is for
	// an engine whose sessions cache many values of each sequence, which Reset would waste.
	ResetKeepingSequences string
	// ResetKeepingSettings, if not empty, is the reset without the commands for settings and the role. The
	// driver uses it behind a pooler, which may have made settings of its own, unless session_reset is strict.
	ResetKeepingSettings string
	// AfterReset, if not empty, says that Reset must be sent by itself and drops the prepared
	// statements. It follows Reset in a second round trip.
	AfterReset string
	// Dialect is what the engine's errors mean where that differs from
	// PostgreSQL.
	Dialect Dialect
	// ReadGuard is what a client must do differently when it makes a read's transaction read-only.
	ReadGuard ReadGuard
	// Fence tells whether a commit fence is decisive: whether a unique key is
	// decided for the whole cluster before a commit is answered.
	Fence Support
	// Causality tells whether a read with a causality token sees the token's writes.
	Causality Support
	// Mesh is set if each server commits by itself, and tells the others afterwards.
	Mesh bool
	// Quorum is set if each server has its own copy of the data, and the servers decide each commit
	// together. A type may have another OID on each of them.
	Quorum bool
	// Reconfiguration is how long the servers may refuse work and leave commits undecided after one
	// of them has failed. It is 0 if the driver's usual timeouts are enough.
	Reconfiguration time.Duration
	// Isolated begins the error with which a server refuses a transaction because it reaches no
	// majority of the others. It is empty if there is no such error.
	Isolated string
	// NodeLocalLocks is set if SERIALIZABLE, locks and notifications hold only among the sessions
	// of one server, although all servers take writes.
	NodeLocalLocks bool
	// NodeLocalRowLocks is set if two writers of one row wait for each other only on the same server.
	// On different servers, one of them fails with a conflict.
	NodeLocalRowLocks bool
	// NodeLocalForeignKeys is set if a foreign key holds only among the writes of one server.
	NodeLocalForeignKeys bool
	// SessionCheck asks a new session for one row of two texts, each of them NULL or a reason: why
	// all its work needs one server, and why other servers may lack a commit that it has confirmed.
	// Every profile with Quorum has it.
	SessionCheck string
	// LocalTable returns a row if the table $2 in the schema $1 isn't replicated. Empty if every
	// logged table is.
	LocalTable string
	// CommitsInParts is set if other servers may commit their parts of a transaction before
	// the server that the client talks to. Only its "committed" is decisive then.
	CommitsInParts bool
	// ForeignTables is set if a database may have foreign tables. Their servers commit first,
	// so such a database is treated as with CommitsInParts.
	ForeignTables bool
	// CommitsCopyInBatches is set if a COPY outside a transaction commits its rows in several
	// transactions, so that a failed COPY may leave rows behind.
	CommitsCopyInBatches bool
	// NonTransactionalDDL is set if a schema change or TRUNCATE is committed by itself, even in
	// a transaction, so that no rollback undoes it.
	NonTransactionalDDL bool
	// SchemaDelay is how long the other servers may take to learn of a schema change. The driver
	// prefers the server that has made it for that long. It is 0 if there is no such delay.
	SchemaDelay time.Duration
	// CommitsBeforeSchemaChange is set if the server may commit an open transaction
	// before it runs a schema change in it. The schema change and the statements after it
	// are then in no transaction.
	CommitsBeforeSchemaChange bool
	// SessionLife is how long the server lets a session live; 0 if it has no such
	// limit.
	SessionLife time.Duration
	// IdleTimeout is how long an unused pool keeps its connections by default, on a server that
	// scales down without them. It is 0 for other servers.
	IdleTimeout time.Duration
	// ExclusiveDDL is set if a transaction can't both change the schema and write rows.
	ExclusiveDDL bool
	// RowLimit is the number of rows that a transaction may change; 0 if there is no limit.
	RowLimit int64
	// PartialCatalog is set if the client may rely only on the catalogs of schemas, tables and
	// roles, and not on pg_database, pg_prepared_statements or the statistics views.
	PartialCatalog bool
	// Administrator is the built-in role that stands for the database's owner with PartialCatalog.
	Administrator string
	// Processes is set if each session is an operating system process, and the server
	// sends its process ID at login.
	Processes bool
	// BuiltInPooler is a query that returns "on" in a session of the engine's own pooler, whose clients
	// keep their settings, temporary tables, cursors and prepared statements. Empty if there is none.
	BuiltInPooler string
	// LockTimeout is set if the server knows the parameter lock_timeout.
	LockTimeout bool
	// Limits are further facts for users of the engine: whole sentences, for
	// engine-profiles.md.
	Limits []string
	// Sources are where this profile's facts come from.
	Sources []string
}

// Dialect lists the errors of an engine whose meaning differs from PostgreSQL's. The zero value
// lists none.
type Dialect struct {
	// Conflicts holds the codes that mean the same as 40001. A code may appear as the SQLSTATE,
	// or in parentheses in the message.
	Conflicts []string
	// Credentials holds the codes outside class 28 with which a server refuses a login's
	// credentials.
	Credentials []string
	// ReadOnlyRoutines holds the server routines that refuse a write on a read-only node with
	// a code that doesn't say so.
	ReadOnlyRoutines []string
	// FaultsInDoubt is true if a commit may have succeeded although the server responds with an
	// error of class 58 or XX, such as a timeout between nodes.
	FaultsInDoubt bool
	// Unavailable holds parts of the messages with which XX000 reports a temporary fault. Work
	// that has had no effect is retried after such an error.
	Unavailable []string
	// NotOnline holds the beginnings of the messages with which a node refuses a transaction, at its
	// beginning or at its commit, because the node isn't a working member of its cluster.
	NotOnline []string
	// BeginRoutine is the server routine that raises such an error when a transaction begins. That
	// may be after the commit of an earlier one.
	BeginRoutine string
	// Rejected holds the beginnings of the messages of a commit that was rolled back because another
	// node has refused it. Such an error is a conflict, unless its code says that the node would
	// refuse the commit again.
	Rejected []string
	// Interrupted holds the beginnings of the messages of a commit that was rolled back because
	// another node has failed.
	Interrupted []string
	// Undecided holds the beginnings of the messages of a commit that the nodes will decide later.
	Undecided []string
}

// ReadGuard says how to guard a read. A client that runs a read a second time does so in a read-only
// transaction, so that the server refuses a write that the read hides. That transaction must not
// change the read's result. The zero value means that BEGIN READ ONLY is enough.
type ReadGuard struct {
	// Setting is a SET LOCAL command that keeps a read-only transaction from reading the past. It
	// must precede the transaction's first query. It is empty if there is no need for one.
	Setting string
	// AsOfSystemTime is set if a statement with that clause is read-only by itself, and is refused
	// in a transaction.
	AsOfSystemTime bool
}

// Support says whether something may be relied on, and why.
type Support struct {
	Valid bool
	// Why is half a sentence that ends an error message or a line of a table.
	Why string
	// Limit says in whole sentences when the guarantee doesn't hold although Valid is set.
	// It is empty if no such case is known. The command anywriter doctor prints it.
	Limit string
}

// String returns the name, or "unknown".
func (p Profile) String() string {
	if p.Name == "" {
		return "unknown"
	}
	return p.Name
}

// HasStandbys reports whether a server may be a standby, and take the place of the writer.
func (p Profile) HasStandbys() bool { return p.Timeline != "" || p.SharedStorage }

// System returns what a server has in common with its physical copies, given the second
// answer of Identity, and what tells it from such copies on the same machine without
// changing at a restart. On other engines the system is empty.
func (p Profile) System(node string) (system, lasting string) {
	if p.Timeline == "" {
		return "", node
	}
	system, _, _ = strings.Cut(node, "/")
	return system, node[:max(0, strings.LastIndex(node, "/"))]
}

// ConnLifetime returns the age at which a connection is replaced, where most is the
// client's own limit. The pool adds up to a fifth at random, so an idle connection is
// closed at nine tenths of SessionLife at the latest, before the server ends it.
func (p Profile) ConnLifetime(most time.Duration) time.Duration {
	if p.SessionLife == 0 {
		return most
	}
	return min(most, p.SessionLife*3/4)
}

// Unknown is the profile of an unknown server. Its Reset is PostgreSQL's. If the server
// refuses that, the connection is closed, so no session state reaches its next user.
func Unknown() Profile {
	return Profile{
		Probe:                "select 1",
		Reset:                postgresReset,
		ResetKeepingSettings: postgresResetKeepingSettings,
		Dialect:              Dialect{NotOnline: []string{multimasterNotOnline}}, // such a node can't be identified
		Fence:                Support{Why: "nothing is known about how this server decides a unique key"},
		Causality: Support{
			Why: "nothing is known about when a commit becomes visible elsewhere",
		},
	}
}

// All returns every profile that a DSN can name, in the order of the
// documentation.
func All() []Profile {
	all := make([]Profile, len(constructors))
	for i, c := range constructors {
		all[i] = c.construct()
	}
	return all
}

// constructors repeats each profile's name, so that ByName builds only one. Building all of them allocates 60 KB.
var constructors = []struct {
	name      string
	construct func() Profile
}{
	{"postgres", postgres},
	{"aurora", aurora},
	{"simnode", simnode},
	{"cockroachdb", cockroachdb},
	{"yugabyte", yugabyte},
	{"dsql", dsql},
	{"citus", citus},
	{"multimaster", multimaster},
	{"pgd", pgd},
	{"spock", spock},
	{"pglogical", pglogical},
	{"pgactive", pgactive},
	{"synchronous", synchronous},
}

// ByName returns the profile with a name, and whether there is one.
func ByName(name string) (Profile, bool) {
	for _, c := range constructors {
		if c.name == name {
			return c.construct(), true
		}
	}
	return Profile{}, false
}
