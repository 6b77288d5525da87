package engine

// pglogical is the profile of a mesh of pglogical subscriptions, found by the
// extension.
func pglogical() Profile {
	p := mesh("pglogical",
		"replication is asynchronous and conflicts are settled by each node for itself",
		"https://github.com/2ndQuadrant/pglogical",
	)
	p.Progress, p.ProgressFallback = extensionProgress()
	return p
}

// extensionProgress returns Progress and ProgressFallback for pglogical and Spock. It extends the last column of logicalProgress.
// The server checks a function's privileges even if no row needs it, so the fallback gets the same hash from
// another function.
func extensionProgress() (progress, fallback string) {
	const logical = logicalProgress + " or not r and "
	return postgresProgress(logical + extensionDisconnected("pg_catalog.hashname(n)")),
		postgresProgress(logical + extensionDisconnected("pg_catalog.hashtext(n::pg_catalog.text)"))
}

// extensionDisconnected is true if pglogical or Spock has a subscription in the database, but
// no apply worker. Their catalogs need privileges, so it goes by the names of origins, such as
// pgl_shop_provider_subscription, and of workers. A worker counts as soon as it starts, before it has connected.
// pglogical restarts it while the provider is dead, and a program that starts just then may write on the subscriber.
func extensionDisconnected(hash string) string {
	return "exists (select from pg_catalog.pg_replication_origin o " +
		"where pg_catalog.strpos(o.roname, pg_catalog.concat('_', " + databaseInOrigin(hash) + ", '_')) = 4) " +
		"and not exists (select from pg_catalog.pg_stat_get_activity(null) a " +
		"where a.application_name ~ '^(pglogical|spock) apply' and a.datid = " + databaseID + ")"
}

// databaseInOrigin is the database's name n as pglogical spells it in an origin's name. A name of more than 16 bytes
// becomes its first eight bytes and seven digits of its hash. Without the hash, the origin of billing_staging_eu
// would stop the writes of billing_production.
func databaseInOrigin(hash string) string {
	return "(select case when pg_catalog.octet_length(n) <= 16 then " + slotSpelling + " else pg_catalog.concat(" +
		"pg_catalog.left(" + slotSpelling + ", 8), pg_catalog.left(pg_catalog.lpad(pg_catalog.to_hex(" + hash + "), 8, '0'), 7)) end " +
		"from pg_catalog.current_database() n)"
}

// slotSpelling is the name n with "_" for each byte that a slot's name can't have. encode doubles a backslash, and
// writes a byte outside ASCII as a backslash and three digits.
const slotSpelling = "pg_catalog.regexp_replace(" +
	"pg_catalog.encode(pg_catalog.convert_to(n::pg_catalog.text, pg_catalog.getdatabaseencoding()), 'escape'), " +
	`E'\\\\(\\\\|[0-7]{3})|[^a-z0-9]', '_', 'g')`
