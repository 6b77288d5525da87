package engine

// synchronous is the profile of a product that has none of its own, and of which the user declares
// that it decides each commit for the whole cluster. Nothing else is assumed: its servers aren't asked
// who they are, a fault at a commit proves no rollback, and its locks may belong to one node.
func synchronous() Profile {
	const declared = "the user declares that each commit is decided for the whole cluster"
	return Profile{
		Name:              "synchronous",
		Probe:             "select 1",
		Reset:             discardAll,
		AfterReset:        "reset role",
		Dialect:           Dialect{FaultsInDoubt: true},
		Quorum:            true,
		NodeLocalLocks:    true,
		NodeLocalRowLocks: true,
		SessionCheck:      "select " + serializableByDefault + ", null::pg_catalog.text",
		Fence: Support{
			Valid: true,
			Why:   declared,
			Limit: "The driver doesn't check the declaration. If it is wrong, a write can run twice. `anywriter verify` tests it.",
		},
		Causality: Support{
			Valid: true,
			Why:   declared,
			Limit: "A read can miss a token's writes if a node confirms a commit before all nodes show it. `anywriter verify` tests that.",
		},
		Limits: []string{
			"The driver can't recognise a standby, a node of another cluster, or two names of one node.",
			"Besides plain transactions, the one writer gets `COPY FROM`, `CALL`, `DO`, a `Query` of several commands that writes, `Acquire`, work on the `*pgx.Conn`, and a first statement with `SKIP LOCKED`, `SET` or a session lock. While such work is open, and for a minute afterwards, it also gets the pool's other writes without a key. The multi-writer simulator has the same rule.",
			"OpenTenBase 2.6 has no profile of its own, and works with this one. It can't hold the commit fence's table. It was tried with transfers, while one of three coordinators was killed or frozen.",
			"SERIALIZABLE, locks and NOTIFY go to one node, as on [multimaster](../../docs/guides/several-writers.md#locks-hold-on-one-node). That is the first working address in alphabetical order, so all programs must use the same addresses.",
		},
	}
}
