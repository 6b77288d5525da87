package engine

// pgactive is the profile of AWS's asynchronous mesh, found by its extension.
func pgactive() Profile {
	return mesh("pgactive",
		"replication is asynchronous and conflicts are settled by each node for itself",
		"https://github.com/aws/pgactive",
	)
}
