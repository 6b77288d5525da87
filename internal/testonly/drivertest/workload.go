package drivertest

import (
	"cmp"
	"context"
	"database/sql"
	"flag"
	"testing"

	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
)

var (
	bankSeed  = flag.Uint64("bank.seed", 0, "run the bank with this seed only")
	bankCount = flag.Int("bank.seeds", 0, "how many seeds; 0 means 1, or 3 at depth long")
)

// BankSeeds are the seeds of a run: the asked one or as many as are asked for.
func BankSeeds(t testing.TB) []uint64 {
	n := cmp.Or(*bankCount, longtest.Count(t, 1, 1, 3))
	seeds := make([]uint64, n)
	for i := range seeds {
		seeds[i] = uint64(i + 1)
	}
	if *bankSeed != 0 {
		return []uint64{*bankSeed}
	}
	return seeds
}

// WorkloadTx is the driver's transaction runner as the workloads take it.
func WorkloadTx(ctx context.Context, db *sql.DB, opts *sql.TxOptions, fn func(ctx context.Context, tx *sql.Tx) error) error {
	var options driver.TxOptions
	if opts != nil {
		options.TxOptions = *opts
	}
	return driver.RunTx(ctx, db, &options, fn)
}
