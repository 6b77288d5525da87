package simtest

import (
	"errors"
	"fmt"
	"os"
	"strconv"

	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/simnode"
)

// failFirstVariable is the default of FailFirstAttempts.
const failFirstVariable = "ANYWRITER_FAIL_FIRST_ATTEMPTS"

// Option changes what New starts.
type Option func(*settings)

type settings struct {
	cluster   simnode.Config
	driver    []func(*driver.Config)
	failFirst bool
}

// Cluster sets the cluster's configuration, for example the number of nodes or the seed. New sets
// Image, and inside testing/synctest InMemory. Postgres is not allowed.
func Cluster(cfg simnode.Config) Option { return func(s *settings) { s.cluster = cfg } }

// Driver lets change edit the configuration with which DB.SQL opens the driver.
func Driver(change func(*driver.Config)) Option {
	return func(s *settings) { s.driver = append(s.driver, change) }
}

// FailFirstAttempts makes the first attempt of every transaction fail at its COMMIT with SQLSTATE 40001,
// and lets the retry pass. That shows closures which aren't safe to run twice, and code that doesn't
// retry. Read-only transactions fail too. Autocommit statements and the schema's build don't.
//
// The default is off, or the value of the environment variable ANYWRITER_FAIL_FIRST_ATTEMPTS, such as 1.
// docs/simtest.md says how a retry is recognised.
func FailFirstAttempts(on bool) Option { return func(s *settings) { s.failFirst = on } }

// settle applies options to the defaults.
func settle(options []Option) (s settings, err error) {
	if text := os.Getenv(failFirstVariable); text != "" {
		if s.failFirst, err = strconv.ParseBool(text); err != nil {
			return s, fmt.Errorf("%s is %q, allowed are 1, 0, true and false", failFirstVariable, text)
		}
	}
	for _, option := range options {
		if option != nil {
			option(&s)
		}
	}
	if s.cluster.Postgres != "" {
		return s, errors.New("a database for each test needs the simulated storage, not Config.Postgres")
	}
	return s, nil
}
