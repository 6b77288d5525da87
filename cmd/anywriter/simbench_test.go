package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/pgtest"
)

// BenchmarkPgbench compares `anywriter sim`, in a process of its own, with PostgreSQL. The table
// is large enough to make the cost of checkpoints visible. One iteration is a round of 3 s on each
// server, and the medians are reported.
//
//	go test ./cmd/anywriter -run '^$' -bench Pgbench -benchtime 9x
func BenchmarkPgbench(b *testing.B) {
	server := pgtest.Start(b, pgtest.Options{})
	binaries, err := pgtest.Find()
	require.NoError(b, err)
	dir := b.TempDir()
	write := func(name, text string) string {
		path := filepath.Join(dir, name)
		require.NoError(b, os.WriteFile(path, []byte(text), 0o600))
		return path
	}
	schema := write("schema.sql", `create table t (id int primary key, v text not null, n int not null);
		insert into t select i, 'value ' || i, 0 from generate_series(1, 100000) i;`)
	program := filepath.Join(dir, "anywriter")
	outputOf(b, "go", "build", "-o", program, ".")
	outputOf(b, filepath.Join(binaries.Dir, "psql"), "-v", "ON_ERROR_STOP=1", "-f", schema, server.DSN())

	for _, c := range []struct{ name, sql string }{
		{"read", "select v from t where id = :id"},
		{"update", "update t set n = n + 1 where id = :id"},
	} {
		script := write(c.name+".sql", "\\set id random(1, 100000)\n"+c.sql+";\n")
		pgbench := []string{filepath.Join(binaries.Dir, "pgbench"), "-n", "-M", "prepared", "-c", "8", "-T", "3", "-f", script}
		b.Run(c.name, func(b *testing.B) {
			var ours, theirs, ratios []float64
			for b.Loop() {
				x := pgbenchRate(b, append([]string{program, "sim", "--init", schema, "--"}, pgbench...))
				y := pgbenchRate(b, append(slices.Clone(pgbench), server.DSN()))
				ours, theirs, ratios = append(ours, x), append(theirs, y), append(ratios, x/y)
			}
			for unit, all := range map[string][]float64{"ops/s-simulator": ours, "ops/s-PostgreSQL": theirs, "ratio": ratios} {
				slices.Sort(all)
				b.ReportMetric(all[len(all)/2], unit)
			}
		})
	}
}

func outputOf(b *testing.B, command ...string) string {
	b.Helper()
	out, err := exec.CommandContext(b.Context(), command[0], command[1:]...).CombinedOutput()
	require.NoError(b, err, "%s", out)
	return string(out)
}

// pgbenchRate runs a command that prints pgbench's report, and returns the transactions per second.
func pgbenchRate(b *testing.B, command []string) float64 {
	b.Helper()
	report := outputOf(b, command...)
	match := regexp.MustCompile(`tps = ([\d.]+)`).FindStringSubmatch(report)
	require.NotNil(b, match, report)
	rate, err := strconv.ParseFloat(match[1], 64)
	require.NoError(b, err)
	return rate
}
