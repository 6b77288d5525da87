package engine

// pgd is the profile of EDB Postgres Distributed, found by its extension bdr.
func pgd() Profile {
	p := mesh("pgd",
		"a node commits before the others have heard of it, unless a commit scope says otherwise",
		"https://www.enterprisedb.com/docs/pgd/latest/overview",
		"https://www.enterprisedb.com/docs/pgd/latest/commit-scopes/commit-scopes/",
		"https://www.enterprisedb.com/docs/pgd/latest/conflict-management/conflicts/",
	)
	// A slot has its reader's name, and an origin its source's. So equal names would give one node the lag of
	// another. Without origins, a node that began as a promoted copy would make its source look like an old primary.
	p.Timeline, p.History = "", ""
	p.Progress = postgresProgress("'', '', false, false")
	p.Limits = append(p.Limits,
		"Two nodes may change the same row at the same time. By default the later commit wins, and no error is reported.",
		"The driver doesn't measure the lag between the nodes, so `max_lag` keeps no work from a node that is behind.",
	)
	return p
}

// mesh is the profile of PostgreSQL servers that send their commits to each
// other afterwards. Each server has its own system identifier, so a client can't find
// out which of them belong together.
func mesh(name, why string, sources ...string) Profile {
	p := postgres()
	p.Name = name
	p.Identity = postgresIdentity("null::pg_catalog.text", controlSystem)
	p.Mesh = true
	p.Limits = []string{"The servers don't tell which mesh they belong to. The driver can't recognise nodes of different meshes in one list."}
	p.Fence = Support{Why: why}
	p.Causality = Support{Why: why}
	p.Sources = append(sources, p.Sources...)
	return p
}
