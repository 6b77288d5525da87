// Package workload puts a database under load and verifies the result. Create a workload, set up
// its tables, run it, and verify it:
//
//	bank, err := workload.NewBank(workload.BankConfig{
//		DB: db, Duration: 10 * time.Second,
//	})
//	if err != nil {
//		log.Fatal(err)
//	}
//	for _, step := range []func(context.Context) error{bank.Setup, bank.Run, bank.Verify} {
//		if err := step(ctx); err != nil {
//			log.Fatal(err)
//		}
//	}
//
// The workloads are [Bank], [Counter], [UniqueIDs] and [Registers]. Each records its history and
// passes it, with the final tables, to package [check]. [Config] sets the number of clients, their
// pace and the seed of their random choices.
//
// A workload injects no faults, and retries only as its [TxFunc] does. It can run in the virtual
// time of [testing/synctest].
package workload
