package main

import (
	"errors"
	"flag"
	"strconv"
)

// defineServerVersion adds --server-version. Without the flag, version stays 0.
func defineServerVersion(flags *flag.FlagSet, version *int) {
	flags.Func("server-version", "major `version` of PostgreSQL that is simulated, 15 to 18 (default 18, with --dsql 16)", func(text string) (err error) {
		if *version, err = strconv.Atoi(text); err != nil || *version < 15 || *version > 18 {
			return errors.New("want 15, 16, 17 or 18; for another version use --postgres")
		}
		return nil
	})
}
