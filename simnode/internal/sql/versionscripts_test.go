package sql_test

import (
	"fmt"
	"math"
	"testing"

	"github.com/cockroachdb/datadriven"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
	"github.com/anywriter/anywriter/sqltest/pgdiff"
)

// refereeOf starts a later version of PostgreSQL, or skips the test.
func refereeOf(t *testing.T, version int) *pgtest.Server {
	return pgtest.StartFrom(t, fmt.Sprintf("ANYWRITER_PG%d_BIN", version), pgtest.Options{}).AmericanEnglish(t)
}

// compareSessions runs the scripts of the folders on a real server and on a cluster of its version.
// The errors must have the same words and positions too.
func compareSessions(t *testing.T, version int, folders ...string) {
	longtest.SkipBelow(t, longtest.Full)
	server := refereeOf(t, version)
	for _, folder := range folders {
		datadriven.Walk(t, folder, func(t *testing.T, path string) {
			compareSteps(t, server, scriptAt(t, path), pgdiff.Options{Messages: true})
		})
	}
}

func compareSteps(t *testing.T, server *pgtest.Server, steps []pgdiff.Step, options pgdiff.Options) {
	want, got := outcomesAs(t, server.Major(), server, steps)
	for _, d := range pgdiff.Compare(steps, levelled(want), levelled(got), options) {
		t.Error(d)
	}
}

// Some scripts of version 15 on constraints and indexes get the answers of 18 too.
func TestVersion18EarlierScripts(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	server := refereeOf(t, 18)
	for _, name := range []string{"constraints", "deferrable", "foreignkeys", "indexes", "inheritance"} {
		t.Run(name, func(t *testing.T) {
			compareSteps(t, server, stepsOf(t, "execute/dml/testdata/"+name, math.MaxInt), pgdiff.Options{})
		})
	}
	for _, name := range []string{"newkeys", "notvalid", "partitioncolumns", "triggerroles", "usingindex"} {
		t.Run(name, func(t *testing.T) {
			compareSteps(t, server, stepsForMinor(scriptAt(t, "testdata/sessions/"+name+".sql"), math.MaxInt), pgdiff.Options{})
		})
	}
}

// The scripts of version 16 compare no messages, because those stay as in 15.
func TestVersion16To18Sessions(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	for _, version := range []int{16, 18} {
		server := refereeOf(t, version)
		datadriven.Walk(t, "testdata/sessions16", func(t *testing.T, path string) {
			compareSteps(t, server, scriptAt(t, path), pgdiff.Options{})
		})
	}
}

func TestVersion17Sessions(t *testing.T) { compareSessions(t, 17, "testdata/sessions17") }

func TestVersion18Sessions(t *testing.T) {
	compareSessions(t, 18, "testdata/sessions17", "testdata/sessions18")
}
