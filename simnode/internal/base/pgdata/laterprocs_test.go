package pgdata_test

import (
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
)

// TestVersion16To18Procs compares the functions that a version has added with the server in the folder
// ANYWRITER_PG16_BIN, and so on. With -write it writes them.
func TestVersion16To18Procs(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	known := map[string]bool{}
	learn := func(file string) string {
		text, err := os.ReadFile(file)
		require.NoError(t, err)
		for row := range strings.Lines(string(text)) {
			known[callSignature(row)] = true
		}
		return string(text)
	}
	learn("data/procs.tsv")
	for _, version := range []int{16, 17, 18} {
		file := fmt.Sprintf("data/later/procs%d.tsv", version)
		t.Run(strconv.Itoa(version), func(t *testing.T) {
			server := pgtest.StartFrom(t, fmt.Sprintf("ANYWRITER_PG%d_BIN", version), pgtest.Options{})
			require.Equal(t, version, server.Major())
			conn, err := pgx.Connect(t.Context(), server.DSN())
			require.NoError(t, err)
			defer func() { require.NoError(t, conn.Close(t.Context())) }()
			rows, err := conn.Query(t.Context(), queries["procs"])
			require.NoError(t, err)
			all, err := pgx.CollectRows(rows, pgx.RowTo[string])
			require.NoError(t, err)
			all = slices.DeleteFunc(all, func(row string) bool { return known[callSignature(row)] })
			added := strings.Join(pinned(strings.Join(all, "\n")+"\n"), "")
			if *write {
				require.NoError(t, os.WriteFile(file, []byte(added), 0o644))
			}
			require.Equal(t, added, learn(file), "go test ./simnode/internal/base/pgdata -run TestVersion16To18Procs -write")
		})
		learn(file)
	}
}

// callSignature returns the fields of a function's row that decide whether a call fits.
func callSignature(row string) string {
	const name, args, names, defaults = 1, 8, 11, 12
	fields := strings.Split(row, "\t")
	inputs := strings.Split(fields[names], ",")
	inputs = inputs[:min(len(inputs), len(strings.Fields(fields[args])))]
	return fmt.Sprint(fields[name], "(", fields[args], ")", inputs, fields[defaults])
}
