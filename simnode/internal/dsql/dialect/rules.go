package dialect

import "github.com/anywriter/anywriter/simnode/internal/value/types"

// rule is one refusal. To lift it, delete its line.
type rule struct {
	// what names the refused SQL on the reference page.
	what string
	// features lists what the rule refuses: a node of PostgreSQL's grammar (TruncateStmt), an action
	// of ALTER TABLE (AT_SetNotNull), a kind of object (OBJECT_TYPE), a call (pg_notify()), a
	// catalog (pg_locks), or a word that screen.go or catalog.go uses.
	features string
	code     string
	// message may have the placeholder <name>.
	message string
	source  source
	// hint is the usual replacement.
	hint string
}

// source says how a rule is known. Only a recording proves the SQLSTATE and the whole message.
type source string

const (
	recorded   source = "R" // on a real cluster
	documented source = "D" // in AWS's user guide
	connectors source = "C" // by AWS's connectors and linter
	measured   source = "M" // as others report, without a recording
	inferred   source = "inferred"
)

// The limits of a schema. Their rules repeat the numbers, and a test compares the two.
const (
	maxColumns    = 255
	maxKeyColumns = 8
	maxIndexes    = 24
	maxSchemas    = 10
	maxTables     = 1000
	maxViews      = 5000
	maxSequences  = 5000
	// maxVarcharBytes and maxCharBytes limit the declared length of a column, and its values.
	maxVarcharBytes, maxCharBytes = 65535, 4096
	// minLargeCache is the smallest CACHE of a sequence, other than 1.
	minLargeCache = 65536
	// numericPrecision and numericScale are those of a column of plain numeric.
	numericPrecision, numericScale = 18, 6
)

// parameters has the settings that a client may change, beside role and the names with a dot.
var parameters = []string{
	"application_name", "client_encoding", "datestyle", "extra_float_digits", "intervalstyle", "search_path", "timezone",
	"enable_bitmapscan", "enable_hashjoin", "enable_indexonlyscan", "enable_indexscan", "enable_material",
	"enable_mergejoin", "enable_nestloop", "enable_seqscan",
}

// keyTypes has the types of keys and of columns, and nonKeyTypes the other types of columns.
var (
	keyTypes = []types.OID{
		types.Int2, types.Int4, types.Int8, types.Float4, types.Float8, types.Numeric, types.Bpchar, types.Varchar, types.Text,
		types.DateOID, types.Time, types.TimestampOID, types.Timestamptz, types.Bool, types.UUID,
	}
	nonKeyTypes = []types.OID{types.Bytea, types.JSON, types.JSONB, types.IntervalOID, types.Timetz}
)

// collations has the names of the collation C.
var collations = []string{"C", "POSIX", "default", "ucs_basic"}

const (
	unsupported  = "unsupported statement: <name>"
	alterAction  = "unsupported ALTER TABLE <name> statement"
	cacheSizes   = "please define CACHE greater than or equal to 65536 or equal to 1"
	varcharLimit = "datatype limit greater than 65535 bytes not supported for varchar"
	charLimit    = "datatype limit greater than 4096 bytes not supported for char"

	inApplication = "Move the logic into the application."
	leaveOut      = "Leave it out."
	useCheck      = "Use text with a CHECK constraint or a domain for an enum, and jsonb or several columns for other types."
	useTable      = "Create an ordinary table, and fill it with INSERT … SELECT in another transaction."
	useRowLock    = "Use SELECT … FOR UPDATE on a row that stands for the lock, and retry the transaction after 40001."
	usePolling    = "Poll a table, or use a message queue."
	useGrants     = "Filter the rows in the application or in a view."
	useOneTable   = "Use one ordinary table: DSQL distributes its rows by the primary key."
	useRepeatable = "Use REPEATABLE READ, the default. Prevent write skew with SELECT … FOR UPDATE."
)

// rules has everything that DSQL refuses in a single statement, as of November 2026. After a change,
// run this package's tests with -update.
var rules = []struct {
	title string
	rules []rule
}{
	{"Statements", []rule{
		{"`TRUNCATE`", "TruncateStmt", "0A000", unsupported, recorded, "Use DELETE, for at most 3,000 rows in a transaction, or drop the table and create it again."},
		{"`VACUUM`", "vacuum", "0A000", "unsupported VACUUM statement", recorded, leaveOut},
		{"`CLUSTER`, `REINDEX`, `CHECKPOINT`", "ClusterStmt ReindexStmt CheckPointStmt", "0A000", unsupported, inferred, leaveOut},
		{"`MERGE`", "MergeStmt", "0A000", "unsupported statement type: MERGE", recorded, "Use INSERT … ON CONFLICT, UPDATE and DELETE."},
		{"`LISTEN`, `NOTIFY`, `UNLISTEN`", "ListenStmt NotifyStmt UnlistenStmt", "0A000", unsupported, recorded, usePolling},
		{"`LOCK TABLE`", "LockStmt", "0A000", unsupported, connectors, useRowLock},
		{"`DO`", "DoStmt", "0A000", unsupported, measured, "Send the block's statements one by one, with IF EXISTS or IF NOT EXISTS in place of conditions."},
		{"`PREPARE`, `EXECUTE`", "PrepareStmt ExecuteStmt", "0A000", unsupported, connectors, "Use the driver's prepared statements."},
		{"`DEALLOCATE` with a name", "deallocate", "0A000", "DEALLOCATE with a name not supported", connectors, "Use DEALLOCATE ALL, or let the driver close the statement."},
		{"`DISCARD`", "DiscardStmt", "0A000", unsupported, connectors, "Use RESET ALL and DEALLOCATE ALL."},
		{"cursors", "DeclareCursorStmt FetchStmt ClosePortalStmt", "0A000", unsupported, connectors, "Read pages with WHERE on the key, ORDER BY and LIMIT."},
		{"`ALTER SYSTEM`", "AlterSystemStmt", "0A000", unsupported, recorded, leaveOut},
	}},
	{"Transactions and parameters", []rule{
		{"`SAVEPOINT`, `RELEASE`, `ROLLBACK TO`", "savepoint", "0A000", "unsupported transaction statement: <name>", recorded, "Repeat the whole transaction, or avoid the error with ON CONFLICT."},
		{"two-phase commit", "two-phase", "0A000", "unsupported transaction statement: <name>", inferred, "Use COMMIT, with an outbox table for other systems."},
		{"other isolation levels", "isolation", "0A000", "Unsupported isolation level: <name>", recorded, useRepeatable},
		{"`SET TRANSACTION`, `SET SESSION CHARACTERISTICS`", "set-transaction", "0A000", `setting configuration parameter "<name>" not supported`, recorded, "Give the mode to BEGIN, as in BEGIN READ ONLY."},
		{"other parameters than [these](#what-is-accepted)", "parameter", "0A000", `setting configuration parameter "<name>" not supported`, recorded, "Leave it out. If it is a timeout, enforce that in the client."},
		{"`SET ROLE`, `RESET ROLE`", "role", "0A000", `setting configuration parameter "<name>" not supported`, documented, "Use SET LOCAL ROLE in a transaction, or log in as the role."},
	}},
	{"Queries", []rule{
		{"`FOR SHARE`, `FOR NO KEY UPDATE`", "LCS_FORSHARE LCS_FORNOKEYUPDATE", "0A000", "locking clauses other than FOR UPDATE/FOR KEY SHARE are not supported", recorded, "Use FOR UPDATE or FOR KEY SHARE."},
		{"`TABLESAMPLE`", "RangeTableSample", "0A000", "TABLESAMPLE clause not supported", recorded, "Filter with random()."},
		{"advisory locks", "pg_advisory_lock() pg_advisory_lock_shared() pg_advisory_xact_lock() pg_advisory_xact_lock_shared() pg_try_advisory_lock() pg_try_advisory_lock_shared() " +
			"pg_try_advisory_xact_lock() pg_try_advisory_xact_lock_shared() pg_advisory_unlock() pg_advisory_unlock_shared() pg_advisory_unlock_all()", "0A000", "function <name> not supported", measured, useRowLock},
		{"`pg_notify`", "pg_notify()", "0A000", "function <name> not supported", inferred, usePolling},
		{"a subquery in `CALL`", "call-subquery", "0A000", "cannot use subquery in CALL argument", recorded, "Run the query first, and pass its result as a parameter."},
		{"text search", "text-search", "42704", `text search configuration "<name>" does not exist`, recorded, "Use LIKE or a regular expression, or a search service."},
		{"geometric values", "::point ::line ::lseg ::box ::path ::polygon ::circle point() line() lseg() box() polygon() circle()", "0A000", "datatype <name> not supported", recorded, "Keep coordinates as numbers."},
		{"other collations than `C`", "collation", "42704", `collation "<name>" for encoding "UTF8" does not exist`, documented, "Sort by an expression such as lower(name), or in the application."},
		{"`pg_locks`, `pg_stat_activity`", "pg_locks pg_stat_activity", "0A000", "system view <name> not supported", documented, "Leave the query out: DSQL has no locks, and doesn't show other sessions."},
	}},
	{"Objects", []rule{
		{"`CREATE EXTENSION`", "CreateExtensionStmt AlterExtensionStmt AlterExtensionContentsStmt", "0A000", unsupported, recorded, "Leave it out, and replace what the extension provides. gen_random_uuid() is built in."},
		{"databases", "CreatedbStmt DropdbStmt AlterDatabaseStmt AlterDatabaseSetStmt AlterDatabaseRefreshCollStmt", "0A000", unsupported, recorded, "Use a schema in the database postgres, or another cluster."},
		{"tablespaces", "CreateTableSpaceStmt DropTableSpaceStmt AlterTableSpaceOptionsStmt AlterTableMoveAllStmt", "0A000", unsupported, recorded, leaveOut},
		{"enum and base types", "CreateEnumStmt define-OBJECT_TYPE", "0A000", "CREATE TYPE not supported", recorded, useCheck},
		{"composite and range types", "CompositeTypeStmt CreateRangeStmt", "0A000", unsupported, recorded, useCheck},
		{"`ALTER TYPE`", "AlterEnumStmt AlterTypeStmt alter-OBJECT_TYPE", "0A000", "ALTER TYPE not supported", recorded, useCheck},
		{"`DROP` or `RENAME` of a type or another refused object, except `DROP TRIGGER IF EXISTS`", "OBJECT_TYPE OBJECT_ATTRIBUTE OBJECT_EXTENSION OBJECT_TRIGGER OBJECT_EVENT_TRIGGER OBJECT_MATVIEW OBJECT_FOREIGN_TABLE OBJECT_FOREIGN_SERVER OBJECT_FDW " +
			"OBJECT_PROCEDURE OBJECT_POLICY OBJECT_RULE OBJECT_DATABASE OBJECT_TABLESPACE OBJECT_PUBLICATION", "0A000", "unsupported object in <name> statement", recorded, leaveOut},
		{"triggers", "CreateTrigStmt", "0A000", "CREATE TRIGGER not supported", recorded, inApplication},
		{"event triggers, rules", "CreateEventTrigStmt AlterEventTrigStmt RuleStmt", "0A000", unsupported, inferred, inApplication},
		{"functions in other languages than SQL", "language", "0A000", "CREATE FUNCTION with language <name> not supported", recorded, "Use LANGUAGE sql, or move the logic into the application."},
		{"`ALTER FUNCTION`, except for its name, owner and schema", "AlterFunctionStmt", "0A000", unsupported, documented, "Use CREATE OR REPLACE FUNCTION."},
		{"procedures", "procedure", "0A000", "CREATE PROCEDURE not supported", connectors, "Use a function in SQL, or move the logic into the application."},
		{"policies", "CreatePolicyStmt AlterPolicyStmt", "0A000", unsupported, connectors, useGrants},
		{"`CREATE TABLE AS`, `SELECT INTO`, materialized views", "CreateTableAsStmt IntoClause RefreshMatViewStmt alter-OBJECT_MATVIEW", "0A000", "unsupported statement: CreateTableAs", recorded, "Use a view. Or create a table, and fill it with INSERT … SELECT in another transaction."},
		{"foreign tables and their servers", "CreateForeignTableStmt CreateFdwStmt AlterFdwStmt CreateForeignServerStmt AlterForeignServerStmt CreateUserMappingStmt AlterUserMappingStmt DropUserMappingStmt ImportForeignSchemaStmt", "0A000", unsupported, recorded, "Query the other database from the application."},
		{"publications, subscriptions", "CreatePublicationStmt AlterPublicationStmt CreateSubscriptionStmt AlterSubscriptionStmt DropSubscriptionStmt", "0A000", unsupported, inferred, leaveOut},
		{"aggregates, operators, casts, collations, languages, objects of text search", "define-OBJECT_AGGREGATE define-OBJECT_OPERATOR define-OBJECT_COLLATION define-OBJECT_TSCONFIGURATION define-OBJECT_TSDICTIONARY define-OBJECT_TSPARSER define-OBJECT_TSTEMPLATE " +
			"AlterTSConfigurationStmt AlterTSDictionaryStmt CreateCastStmt CreateOpClassStmt CreateOpFamilyStmt CreateAmStmt CreateConversionStmt CreatePLangStmt CreateTransformStmt LoadStmt", "0A000", unsupported, inferred, "Use a function in SQL, or move the logic into the application."},
	}},
	{"Roles and privileges", []rule{
		{"`GRANT` or `REVOKE` on `public` or another system schema", "grant-system-schema", "0A000", "feature not supported on system entity", measured, "Leave it out: every role may use the schema. For a role that creates objects, create another schema."},
		{"`GRANT` or `REVOKE` on a database", "grant-OBJECT_DATABASE", "0A000", "unsupported object type in GRANT", measured, "Leave it out. AWS IAM GRANT decides who may connect."},
		{"`ALTER ROLE … PASSWORD`", "role-password", "0A000", "ALTER ROLE with PASSWORD not supported", connectors, "Use AWS IAM GRANT, and log in with a token."},
		{"`ALTER ROLE … SET`", "role-setting", "0A000", `setting configuration parameter "<name>" for a role not supported`, connectors, "Set the parameter at login, or with SET."},
	}},
	{"Tables and columns", []rule{
		{"temporary tables, views and sequences", "temporary", "0A000", "TEMPORARY or TEMP table not supported for <name>", recorded, "Use a WITH query, or an ordinary table that you drop afterwards."},
		{"unlogged tables and sequences", "unlogged", "0A000", "UNLOGGED table not supported for <name>", recorded, "Leave UNLOGGED out."},
		{"partitioned tables", "partition", "0A000", "PARTITION BY clause not supported for CREATE TABLE", measured, useOneTable},
		{"`INHERITS`", "inherits", "0A000", "INHERITS clause not supported for CREATE TABLE", connectors, "Repeat the parent's columns, or use LIKE."},
		{"storage parameters, `TABLESPACE`", "storage", "0A000", "<name> clause not supported", connectors, "Leave the clause out."},
		{"`COLLATE` on a column", "column-collation", "0A000", "COLLATE clause not supported for a column", connectors, "Leave the clause out: the collation is always C."},
		{"`serial`, `bigserial`, `smallserial`", "serial", "42704", `type "<name>" does not exist`, recorded, "Use uuid DEFAULT gen_random_uuid(), or bigint GENERATED BY DEFAULT AS IDENTITY (CACHE 1)."},
		{"columns of arrays", "array-column", "0A000", "datatype <name> not supported", recorded, "Use jsonb, or a child table."},
		{"columns of other types than [these](#what-is-accepted)", "column-type", "0A000", "datatype <name> not supported", recorded, "Use text (for an enum with a CHECK constraint), numeric for money, jsonb, or several columns."},
		{"longer columns of `varchar`", "varchar-length", "54000", varcharLimit, documented, "Use text."},
		{"longer columns of `char`", "char-length", "54000", charLimit, documented, "Use text."},
		{"an extension's function in a default", "extension-function", "42883", "function <name> does not exist", inferred, "Use gen_random_uuid() for a UUID, or compute the value in the application."},
		{"deferrable primary keys and unique constraints", "deferrable", "0A000", "DEFERRABLE not supported for constraints other than foreign keys", documented, "Leave DEFERRABLE out, and order the writes so that each keeps the key unique."},
		{"exclusion constraints", "CONSTR_EXCLUSION", "0A000", "EXCLUDE constraint not supported", inferred, "Check in the application, after SELECT … FOR UPDATE on a common parent row."},
	}},
	{"ALTER TABLE", []rule{
		{"`ADD COLUMN` with a default or a constraint", "add-column-constraint", "0A000", "ALTER TABLE ADD COLUMN with constraint not supported", recorded, "Add the plain column. Then use SET DEFAULT, update the old rows, and add constraints with NOT VALID."},
		{"a new primary key", "add-CONSTR_PRIMARY", "0A000", "unsupported ALTER TABLE ADD CONSTRAINT statement", recorded, "Declare the primary key in CREATE TABLE."},
		{"a new unique constraint", "add-CONSTR_UNIQUE", "0A000", "unsupported ALTER TABLE ADD CONSTRAINT statement", recorded, "Use CREATE UNIQUE INDEX ASYNC, and after its job ADD CONSTRAINT … UNIQUE USING INDEX."},
		{"a new check or foreign key without `NOT VALID`", "add-CONSTR_CHECK add-CONSTR_FOREIGN", "0A000", "unsupported ALTER TABLE ADD CONSTRAINT statement", recorded, "Add NOT VALID, and then run ALTER TABLE ASYNC … VALIDATE CONSTRAINT."},
		{"`VALIDATE CONSTRAINT` without `ASYNC`", "validate", "0A000", "unsupported ALTER TABLE VALIDATE CONSTRAINT statement", recorded, "Use ALTER TABLE ASYNC … VALIDATE CONSTRAINT."},
		{"a change of type", "AT_AlterColumnType", "0A000", "unsupported ALTER TABLE ALTER COLUMN ... SET DATA TYPE statement", recorded, "Add a column, copy the values, drop the old column, and rename the new one."},
		{"`SET NOT NULL`", "AT_SetNotNull", "0A000", "unsupported ALTER TABLE ALTER COLUMN ... SET NOT NULL statement", connectors, "Declare it in CREATE TABLE, or add CHECK (… IS NOT NULL) NOT VALID."},
		{"dropping a column of the primary key", "drop-key-column", "0A000", "cannot drop primary key column <name>", recorded, useTable},
		{"dropping the primary key", "drop-primary-key", "0A000", "cannot drop primary key constraint <name>", measured, useTable},
		{"`SET COMPRESSION`", "AT_SetCompression", "0A000", "unsupported ALTER TABLE ALTER COLUMN ... SET COMPRESSION statement", connectors, "Leave it out: DSQL compresses large values itself."},
		{"row-level security", "AT_EnableRowSecurity AT_DisableRowSecurity AT_ForceRowSecurity AT_NoForceRowSecurity", "0A000", "unsupported ALTER TABLE ROW LEVEL SECURITY statement", inferred, useGrants},
		{"partitions, inheritance", "AT_AttachPartition AT_DetachPartition AT_DetachPartitionFinalize AT_AddInherit AT_DropInherit AT_AddOf AT_DropOf", "0A000", alterAction, inferred, useOneTable},
		{"a trigger by its name, rules, storage parameters, logging, clustering, replica identity", "AT_EnableTrig AT_EnableAlwaysTrig AT_EnableReplicaTrig AT_DisableTrig " +
			"AT_EnableRule AT_EnableAlwaysRule AT_EnableReplicaRule AT_DisableRule AT_SetRelOptions AT_ResetRelOptions AT_SetTableSpace AT_SetAccessMethod AT_SetLogged AT_SetUnLogged AT_ClusterOn AT_DropCluster AT_ReplicaIdentity", "0A000", alterAction, inferred, leaveOut},
	}},
	{"Indexes and sequences", []rule{
		{"`CREATE INDEX` without `ASYNC`", "index", "0A000", "unsupported mode. please use CREATE INDEX ASYNC.", recorded, "Use CREATE INDEX ASYNC. CALL sys.wait_for_job(id) waits for the index."},
		{"`CREATE INDEX CONCURRENTLY`", "concurrently", "0A000", "CONCURRENTLY not supported for CREATE INDEX", connectors, "Leave CONCURRENTLY out: CREATE INDEX ASYNC blocks no writes."},
		{"`USING`, also with `btree`", "using", "0A000", "USING not supported for CREATE INDEX", connectors, "Leave USING out: every index is a B-tree."},
		{"`ASC` or `DESC` on a key", "sort-order", "0A000", "specifying sort order not supported for index keys", measured, "Leave ASC and DESC out."},
		{"`ALTER INDEX … RENAME`", "rename-OBJECT_INDEX", "0A000", "unsupported object in RENAME statement", connectors, "Create the index under the new name, and drop the old one."},
		{"keys of other types than [these](#what-is-accepted)", "key-type", "0A000", "datatype <name> is not supported in a key", documented, "Use a column or an expression of another type, such as a hash as text."},
		{"a sequence without `CACHE`", "sequence-cache", "0A000", "CREATE SEQUENCE is not supported without an explicit cache size. " + cacheSizes, recorded, "Add CACHE 1, or CACHE 65536 if gaps are acceptable."},
		{"an identity without `CACHE`", "identity-cache", "0A000", "identity column is not supported without an explicit cache size. " + cacheSizes, recorded, "Write AS IDENTITY (CACHE 1), or (CACHE 65536) if gaps are acceptable."},
		{"other sizes of `CACHE`", "cache-size", "22023", "CACHE (<name>) must be greater than or equal to 65536 or equal to 1", measured, "Use CACHE 1, or CACHE 65536 if gaps are acceptable."},
		{"an identity that isn't `bigint`", "identity-type", "0A000", "datatype <name> not supported, identity column type must be bigint", recorded, "Use bigint."},
		{"a sequence of `smallint` or `integer`", "sequence-type", "0A000", "datatype <name> not supported, sequence type must be bigint", connectors, "Use bigint."},
	}},
	{"Limits of a schema", []rule{
		{"columns of a table", "columns", "54011", "tables can have at most 255 columns", documented, "Split the table, or combine columns in jsonb."},
		{"columns of a key", "key-columns", "54011", "more than 8 column keys in an index are not supported", documented, "Use a shorter key, and INCLUDE for the other columns."},
		{"indexes of a table, with its primary key", "indexes", "54000", "more than 24 indexes per table are not allowed", documented, "Drop or combine indexes."},
		{"schemas, with `public`", "schemas", "54000", "more than 10 schemas not allowed", documented, "Combine schemas, or use several clusters."},
		{"tables", "tables", "54000", "creating more than 1000 tables not allowed", documented, "Combine tables, or use several clusters."},
		{"views", "views", "54000", "creating more than 5000 views not allowed", documented, "Drop views, or use several clusters."},
		{"sequences, with those of identities", "sequences", "54000", "creating more than 5000 sequences is not allowed", documented, "Share sequences, or use UUIDs."},
	}},
}
