package engine

// pglogical is the profile of a mesh of pglogical subscriptions, found by the
// extension.
func pglogical() Profile {
	p := mesh("pglogical",
		"replication is asynchronous and conflicts are settled by each node for itself",
		"https://github.com/2ndQuadrant/pglogical",
	)
	p.Progress = extensionProgress()
	return p
}

// extensionProgress is the Progress of pglogical and Spock. It extends the last column of logicalProgress.
func extensionProgress() string {
	return postgresProgress(logicalProgress + " or not r and " + extensionDisconnected)
}
