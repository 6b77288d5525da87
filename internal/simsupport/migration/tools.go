package migration

import (
	"regexp"
	"strings"
)

// plain reads a script as psql does: each statement commits by itself.
var plain = &tool{name: "plain", example: "schema.sql"}

// upFiles reads a file such as a.up.sql whose folder fits no tool.
var upFiles = &tool{name: plain.name, transaction: true}

// tools describes all migration tools, with their default settings. A folder belongs to the first
// tool that it fits, so the tools with the most specific layouts come first. An entry without an
// example is a layout that several tools share, and can't be named.
var tools = []*tool{
	{
		name: "Drizzle", example: "0000_init.sql with meta/_journal.json", command: "drizzle-kit migrate", versions: drizzleTable, config: drizzleConfig,
		layout: isDrizzle, confirmed: isDrizzle, list: listDrizzle, split: splitDrizzle, createsVersionSchema: true,
		transaction: true, oneTransaction: true,
		wraps: wrapsAll, sends: sendsPieces, optOutAdvice: "use a runner that commits each statement and check with --migration-tool plain (in Go, simtest.Migrations)",
	},
	{
		name: "Sqitch", example: "deploy/users.sql with sqitch.plan", command: "sqitch deploy", versions: sqitchTable, config: sqitchConfig,
		layout: isSqitch, confirmed: isSqitch, list: listSqitch,
		runsPsql: true,
	},
	{
		name: "Sqitch without sqitch.plan", command: "sqitch deploy", versions: sqitchTable,
		layout: hasDeployAndRevert, confirmed: hasDeployAndRevert, list: listDeployFolder,
		runsPsql: true,
	},
	{
		// Before 7.4, Prisma sends a file as one query, which PostgreSQL runs in a transaction. Later
		// versions send each statement by itself. A transaction only where the SQL needs one suits both.
		name: "Prisma", example: "20250101120000_init/migration.sql", command: "prisma migrate deploy", versions: prismaTable, config: prismaConfig,
		layout: isPrisma, confirmed: hasFile(`^migration_lock\.toml$`), list: listPrisma, programs: prismaPrograms,
		transaction: true, transactionIf: needsTransaction,
	},
	{
		name: "goose", example: "00001_init.sql", command: "goose up", versions: gooseTable, config: gooseConfig,
		signature: re(`(?i)^--\s*\+goose\b`), layout: hasGooseProgram,
		markerPrefix: re(`(?i)^--\s*\+goose\b`), validMarker: re(`(?i)^--\s*\+goose\s+(up|down|statement(begin|end)|no transaction|envsub\s+(on|off))\b`),
		files: re(`^0*[1-9]\d*_.*\.sql$`), order: compareVersions, uniqueVersions: true, programs: goosePrograms,
		up: re(`(?i)^--\s*\+goose\s+up\b`), down: re(`(?i)^--\s*\+goose\s+down\b`),
		boundary: re(`(?i)^--\s*\+goose\s+statement(begin|end)\b`), expand: expandGoose,
		transaction: true, noTransaction: re(`(?i)^--\s*\+goose\s+no transaction\b`),
		wraps: wrapsAll, sends: sendsLines, optOutAdvice: "add the line -- +goose NO TRANSACTION",
	},
	{
		name: "dbmate", example: "20250101120000_init.sql", command: "dbmate up", versions: dbmateTable, config: dbmateConfig,
		signature:    re(`(?i)^--\s*migrate:(up|down)\b`),
		markerPrefix: re(`(?i)^--\s*migrate:(\w|\s+(up|down)$)`), validMarker: re(`(?i)^--\s*migrate:(up|down)\b`),
		files: numberedSQL, order: strings.Compare,
		up: re(`(?i)^--\s*migrate:up\b`), down: re(`(?i)^--\s*migrate:down\b`),
		transaction: true, noTransaction: re(`(?i)^--\s*migrate:up\s.*\btransaction:false\b`),
		wraps: wrapsAll, sends: sendsSections, optOutAdvice: "write -- migrate:up transaction:false", needsOpenTransaction: true,
	},
	{
		name: "sql-migrate", example: "1_init.sql", command: "sql-migrate up", versions: sqlMigrateTable, config: sqlMigrateConfig,
		signature:    re(`(?i)^--\s*\+migrate\s+(up|down|statementbegin)\b`),
		markerPrefix: re(`(?i)^--\s*\+migrate\b`), validMarker: re(`(?i)^--\s*\+migrate\s+(up\b|down\b|statement|notransaction)`),
		files: re(`\.sql$`), order: compareVersions,
		up: re(`(?i)^--\s*\+migrate\s+up\b`), down: re(`(?i)^--\s*\+migrate\s+down\b`), skipsPreamble: sqlName,
		boundary:    re(`(?i)^--\s*\+migrate\s+statement(begin|end)\b`),
		transaction: true, noTransaction: re(`(?i)^--\s*\+migrate\s+up\s.*\bnotransaction\b`),
		wraps: wrapsAll, sends: sendsLines, optOutAdvice: "write -- +migrate Up notransaction", needsOpenTransaction: true,
	},
	{
		name: "tern", example: "001_init.sql", command: "tern migrate", versions: ternTable, config: ternConfig,
		signature: re(`^---- (create above / drop below|tern: disable-tx) ----`), layout: isTern, confirmed: hasFile(`^tern\.conf$`),
		files: versionedSQL, order: compareVersions, uniqueVersions: true,
		down: re(ternSeparator), expand: expandTern,
		transaction: true, noTransaction: re(`^---- tern: disable-tx ----`),
		wraps: wrapsAll, sends: sendsSectionsInTransaction, optOutAdvice: "add the line ---- tern: disable-tx ----",
		reset: []string{"reset all"},
	},
	{
		name: "MyBatis", example: "20250101120000_init.sql", command: "migrate up", versions: myBatisTable, config: myBatisConfig,
		signature: re(`^--\s*//\s*@UNDO\b`),
		files:     versionedSQL, list: listMyBatis,
		down: re(`^--\s*//\s*@UNDO\b`), expand: expandMyBatis, placeholder: func(*folder, string) *regexp.Regexp { return dollarVariable },
		transaction: true, optsOut: myBatisOptsOut,
	},
	{
		name: "Play", example: "1.sql", versions: playTable, config: playConfig,
		signature: re(`^(#|--)[\s-]*!(Ups|Downs)\b`), confirmed: inEvolutions,
		files: playName, list: listPlay,
		up: playUps, down: re(`^(#|--).*!Downs`), skipsPreamble: sqlName, expand: expandPlay,
		placeholder: func(*folder, string) *regexp.Regexp { return playVariable },
	},
	{
		name: "Flyway", example: "V1__init.sql", command: "flyway migrate", versions: flywayTable, config: flywayConfig,
		layout: isFlyway, confirmed: inFlywayProject, list: listFlyway, omits: flywayFile, programs: flywayPrograms,
		expand: expandFlyway, placeholder: flywayPlaceholder,
		transaction: true, optsOut: flywayOptsOut,
		optOutAdvice: "set executeInTransaction=false in the script's .conf file",
		prepareFirst: connectFlyway, prepare: prepareFlyway, reset: []string{"reset role", "reset search_path"},
	},
	{
		name: "Postgrator", example: "001.do.init.sql", command: "postgrator", versions: postgratorTable, config: postgratorConfig,
		layout: hasFile(`^\d+\.(un)?do(\..*)?\.(sql|[cm]?js)$`),
		files:  re(`^0*[1-9]\d*\.do(\..*)?\.sql$`), order: compareVersions, uniqueVersions: true, programs: matching(`^\d+\.do(\..*)?\.[cm]?js$`),
		omits:       re(`^\d+\.undo\.`),
		transaction: true, wraps: wrapsNone, sends: sendsSections,
	},
	{
		name:   "numbered folders",
		layout: hasUnpaddedFolders, list: func(f *folder) ([]string, error) { return f.inSubfolders("up.sql"), nil },
		transaction: true,
	},
	{
		name: "Diesel", example: "2025-01-01-120000_init/up.sql", command: "diesel migration run", versions: dieselTable,
		layout: isDiesel, list: listDiesel,
		transaction: true, optsOut: dieselOptsOut,
		wraps: wrapsAll, sends: sendsSections, optOutAdvice: "set run_in_transaction = false in its metadata.toml",
	},
	{
		name: "Supabase", example: "20250101120000_init.sql", command: "supabase migration up", versions: supabaseTable, config: supabaseConfig,
		layout: isSupabase, confirmed: isSupabase, list: listSupabase,
		transaction: true, prepare: prepareSupabase, reset: []string{"reset all"},
	},
	{
		// These are Supabase's migrations without the project around them, as in an embed.FS.
		name: "Supabase", command: "supabase migration up", versions: supabaseTable,
		layout: usesSupabaseObjects, weakLayout: true,
		files: timestampedSQL, order: strings.Compare,
		transaction: true, prepare: prepareSupabase, reset: []string{"reset all"},
	},
	{
		name: "sqlx", example: "20250101120000_init.sql", command: "sqlx migrate run", versions: sqlxTable, config: sqlxConfig,
		signature: re(`^-- no-transaction\b`), weakSignature: true, layout: isSQLx,
		files: versionedSQL, order: compareVersions, uniqueVersions: true,
		transaction: true, noTransaction: re(`^-- no-transaction`), prepare: prepareSQLx,
		wraps: wrapsAll, sends: sendsSections, optOutAdvice: "begin it with the line -- no-transaction",
	},
	{
		name: "golang-migrate", example: "000001_init.up.sql", command: "migrate up", versions: golangMigrateTable,
		layout: isGolangMigrate,
		files:  golangMigrateName, order: compareVersions, uniqueVersions: true,
		transaction: true, wraps: wrapsNone, sends: sendsSections,
	},
	{
		// Atlas also keeps its atlas.sum in folders with the formats of the tools above.
		name: "Atlas", example: "20250101120000_init.sql", command: "atlas migrate apply", versions: atlasTable, config: atlasConfig,
		signature: re(`^-- atlas:(txmode|checkpoint|delimiter|txtar)\b`), weakSignature: true, layout: hasFile(`^atlas\.sum$`),
		files: numberedSQL, list: listAtlas, omits: re(`\.sql$`), split: splitAtlas,
		transaction: true, noTransaction: re(`^-- atlas:txmode\s+none\b`),
		wraps: wrapsAll, sends: sendsBlocks, optOutAdvice: "begin it with the line -- atlas:txmode none",
	},
	{
		// Its command runs all files in one transaction, but its API doesn't, and no file shows which is used.
		name: "node-pg-migrate", example: "1735732800000_init.sql", command: "node-pg-migrate up", versions: nodeTable, config: nodeConfig,
		signature: re(`(?i)^--[\s-]*(up|down)\s+migration[\s-]*$`), weakSignature: true, layout: hasNodeProgram,
		files: numberedSQL, order: compareTimestamps, programs: nodePrograms,
		up: re(`(?i)^--[\s-]*up\s+migration`), down: re(`(?i)^--[\s-]*down\s+migration`),
		skipsPreamble: re(`^\d{13}(\d{4})?_`), // only in the names that it generates: other projects write the same comment
		transaction:   true,
	},
	{
		name: "sqlx or Supabase", command: "sqlx migrate run", versions: sqlxTable,
		layout: hasTimestampsAndNeedsTransactions, weakLayout: true,
		files: versionedSQL, order: compareVersions,
		transaction: true, transactionIf: needsTransaction,
	},
}

func re(pattern string) *regexp.Regexp { return regexp.MustCompile(pattern) }

// matching returns a function that lists a folder's files whose names match.
func matching(pattern string) func(*folder) []string {
	base := re(pattern)
	return func(f *folder) []string { return filter(f.names, base) }
}

// hasFile returns a function that reports whether a folder has a file whose name matches.
func hasFile(pattern string) func(*folder) bool {
	list := matching(pattern)
	return func(f *folder) bool { return len(list(f)) > 0 }
}
