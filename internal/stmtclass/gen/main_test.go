//go:build unix

package main

import (
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/stmtclass"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
)

const bin = "/usr/lib/postgresql/15/bin"

// TestCommittedFileIsCurrent asks a real PostgreSQL 15 and compares.
func TestCommittedFileIsCurrent(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	if _, err := os.Stat(filepath.Join(bin, "postgres")); err != nil {
		pgtest.Missing(t, "no PostgreSQL 15 in "+bin+": the list of built-in functions isn't compared with a server")
	}
	want, err := generate(bin)
	require.NoError(t, err)
	have, err := os.ReadFile("../procs_gen.go")
	require.NoError(t, err)
	assert.True(t, string(want) == string(have), "procs_gen.go differs from the server's pg_proc; run go generate in stmtclass")
}

// Of the latest version's functions, a server has exactly those that count as built in.
func TestLaterFunctionsAreTheServers(t *testing.T) {
	namesOf := func(t *testing.T, version int) []string {
		env := "ANYWRITER_PG" + strconv.Itoa(version) + "_BIN"
		if os.Getenv(env) == "" {
			t.Skipf("%s doesn't name a folder with postgres and initdb", env)
		}
		stable, volatile, err := functionsOf(os.Getenv(env))
		require.NoError(t, err)
		return slices.Concat(stable, volatile)
	}
	latest := namesOf(t, 18)
	for _, version := range []int{16, 17, 18} {
		t.Run(strconv.Itoa(version), func(t *testing.T) {
			present := namesOf(t, version)
			for _, name := range latest {
				info := stmtclass.VersionOf(version).Classify("select pg_catalog." + name + "()")
				assert.Equal(t, slices.Contains(present, name), info.Dirt&stmtclass.DirtUnknownCall == 0, name)
			}
		})
	}
}

func TestParseAnswer(t *testing.T) {
	_, _, err := parseAnswer([]byte("\t 1: entry = \"abs:false\"\t(typeid = 25)\n"))
	assert.ErrorContains(t, err, "only 1 stable and 0 volatile")
	_, _, err = parseAnswer([]byte("\t 1: entry = \"abs\"\t(typeid = 25)\n"))
	assert.ErrorContains(t, err, "unexpected line")
}
