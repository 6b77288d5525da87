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

// extensionProgress is postgresProgress for pglogical and Spock. It extends the last column of logicalProgress.
func extensionProgress() (progress, fallback string) {
	return postgresProgress(logicalProgress + " or not r and " + extensionDisconnected)
}
