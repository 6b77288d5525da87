package engine

// spock is the profile of pgEdge's Spock, found by its extension.
//
// The parameter spock.readonly closes a node to writes. Up to version 5 Spock then
// refuses them itself, also those of superusers, with an error that has no code of
// its own, so it is recognised by the routine that raises it. Later versions make the
// transactions of all users but superusers read-only.
func spock() Profile {
	p := mesh("spock",
		"replication is asynchronous and the last update of a row wins",
		"https://github.com/pgEdge/spock/blob/main/docs/managing/read_only.md",
		"https://github.com/pgEdge/spock/blob/main/docs/conflicts.md",
		"https://github.com/pgEdge/spock/blob/main/src/spock_readonly.c",
		"https://github.com/pgEdge/spock/blob/v5.0.11/src/spock_readonly.c",
	)
	p.Probe = postgresProbe(SpockReadOnly, settingsView)
	p.ProbeFallback = postgresProbe(SpockReadOnly, settingsFunction)
	p.Progress, p.ProgressFallback = extensionProgress()
	p.Limits = append(p.Limits, "A node on which `spock.readonly` forbids the client to write gets no writes. "+
		"Up to version 5 such a node refuses writes with an error that has no code of its own. The driver recognises it by the name of the server routine that raises it.")
	p.Dialect = Dialect{ReadOnlyRoutines: []string{"spock_ropost_parse_analyze", "spock_roExecutorStart"}}
	return p
}

// SpockReadOnly is true on a node that is closed to this client's writes. "user" is
// what version 5 calls the mode that later ones call "local". "all" also stops the
// replication to the node, so that superusers shouldn't write there either.
const SpockReadOnly = "pg_catalog.current_setting('spock.readonly', true) in ('user', 'all') " +
	"or pg_catalog.current_setting('spock.readonly', true) = 'local' and pg_catalog.current_setting('is_superuser') = 'off'"
