package engine

// pgactive is the profile of AWS's asynchronous mesh, found by its extension.
func pgactive() Profile {
	p := mesh("pgactive",
		"replication is asynchronous and conflicts are settled by each node for itself",
		"https://github.com/aws/pgactive",
	)
	p.Timeline, p.History = "", ""
	p.Progress = postgresProgress("'', '', false, false") // its origins don't have the names of their slots
	p.Limits = append(p.Limits,
		"`pgactive_init_copy` puts a new node on a higher timeline than its source. So the driver doesn't compare timelines, and can't recognise an old primary.",
		"The driver doesn't measure the lag between the nodes, so `max_lag` keeps no work from a node that is behind.",
	)
	return p
}
