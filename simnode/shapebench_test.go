package simnode_test

import (
	"bufio"
	"errors"
	"flag"
	"fmt"
	"hash/fnv"
	"io"
	"math"
	"os"
	"os/exec"
	"runtime"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
	"github.com/anywriter/anywriter/simnode"
)

// BenchmarkShapes runs each of the shapes on three nodes and on PostgreSQL 18 with fsync off. It fails if
// their rows differ, and reports the servers' processor time. It needs Linux.
//
//	ANYWRITER_PG18_BIN=… go test ./simnode -run '^$' -bench Shapes -v -timeout 30m
//	ANYWRITER_PG18_BIN=… go test ./simnode -run '^$' -bench 'Shapes/^2000$/not_exists'
//
// One client works over TCP. PostgreSQL's time is that of the client's session, without its background
// processes. The simulator runs in a child process with Go's default settings, and all of its time counts.
// A collection of garbage counts for the shape in which it runs, so the figure of a single shape needs a
// -benchtime that spans several collections. With -cpuprofile or -memprofile, the child writes its
// profile beside the named file, with the suffix ".simulator".
func BenchmarkShapes(b *testing.B) {
	if os.Getenv(simulatorChildEnv) != "" {
		serveAsChild(b)
		return
	}
	for _, users := range []int{2000, 20000} {
		b.Run(strconv.Itoa(users), func(b *testing.B) {
			shop := openShop(b, users)
			var logSum, worst float64
			measured := 0
			for _, s := range shapes() {
				b.Run(s.name, func(b *testing.B) {
					ratio := shop.measure(b, s)
					logSum += math.Log(ratio)
					worst = max(worst, ratio)
					measured++
				})
			}
			b.Logf("%d shapes: geometric mean %.2f, worst %.1f", measured, math.Exp(logSum/float64(measured)), worst)
		})
	}
}

// shop is a connection to each server. Both have shopSchema with the same rows.
type shop struct {
	users               int
	simulated, postgres *pgx.Conn
	child               *simulatorChild
}

func openShop(b *testing.B, users int) *shop {
	server := pgtest.StartFrom(b, "ANYWRITER_PG18_BIN", pgtest.Options{Settings: map[string]string{
		// The session does all of a query's work itself, and measure vacuums.
		"max_parallel_workers": "0", "max_parallel_workers_per_gather": "0", "autovacuum": "off", "jit": "off",
		"shared_buffers": "128MB", // PostgreSQL's default, in which the larger shop fits
	}})
	child := startSimulatorChild(b)
	load := func(dsn string) *pgx.Conn {
		conn, err := pgx.Connect(b.Context(), dsn)
		require.NoError(b, err)
		b.Cleanup(func() { _ = conn.Close(b.Context()) })
		_, err = conn.Exec(b.Context(), strings.ReplaceAll(shopSchema, "{users}", strconv.Itoa(users)))
		require.NoError(b, err)
		return conn
	}
	return &shop{users: users, simulated: load(child.dsn), postgres: load(server.DSN()), child: child}
}

// warmRounds run before the measurement, so that both servers have compiled a shape's statements.
const warmRounds = 1

// measure runs a shape equally often on both servers, and returns the ratio of their processor times.
func (sh *shop) measure(b *testing.B, s shape) float64 {
	sh.onBoth(b, s.setup)
	defer sh.onBoth(b, s.cleanup)
	_, err := sh.postgres.Exec(b.Context(), "vacuum analyze")
	require.NoError(b, err)
	for round := range warmRounds {
		require.Equal(b, sh.run(b, sh.postgres, s, round), sh.run(b, sh.simulated, s, round), "the digest of the rows")
	}

	var digests []uint64
	began := sh.child.usage(b)
	for b.Loop() {
		digests = append(digests, sh.run(b, sh.simulated, s, warmRounds+len(digests)))
	}
	ours := sh.child.usage(b).since(began)

	session := strconv.Itoa(int(sh.postgres.PgConn().PID()))
	theirsBefore, err := pgtest.ProcessCPUTime(session)
	require.NoError(b, err)
	for i, digest := range digests {
		if sh.run(b, sh.postgres, s, warmRounds+i) != digest {
			b.Fatalf("the rows of round %d differ", warmRounds+i)
		}
	}
	theirs, err := pgtest.ProcessCPUTime(session)
	require.NoError(b, err)
	theirs -= theirsBefore

	rounds := float64(len(digests))
	ratio := float64(ours.cpu) / float64(theirs)
	b.ReportMetric(0, "ns/op") // the wall clock depends on the machine's other work
	b.ReportMetric(float64(ours.cpu.Microseconds())/rounds, "µs-simulator")
	b.ReportMetric(float64(theirs.Microseconds())/rounds, "µs-PostgreSQL")
	b.ReportMetric(ratio, "ratio")
	b.ReportMetric(math.Round(float64(ours.allocations)/rounds), "allocs")
	b.ReportMetric(float64(ours.bytes)/rounds/1e3, "kB")
	return ratio
}

func (sh *shop) onBoth(b *testing.B, sql string) {
	for _, conn := range []*pgx.Conn{sh.simulated, sh.postgres} {
		_, err := conn.Exec(b.Context(), sql)
		require.NoError(b, err)
	}
}

// run sends one round of a shape, and returns a digest of its rows and command tags.
func (sh *shop) run(b *testing.B, conn *pgx.Conn, s shape, round int) uint64 {
	if s.lifetime > 0 && round%s.lifetime == s.lifetime-1 {
		_, err := conn.Exec(b.Context(), s.cleanup+";"+s.setup)
		require.NoError(b, err)
	}
	user := round*7919%sh.users + 1 // a prime, so that the rounds visit every user
	digest := fnv.New64a()
	for _, sql := range s.statements {
		args := []any{pgx.QueryResultFormats{pgx.TextFormatCode}}
		switch {
		case strings.Contains(sql, "{user}"):
			sql = strings.NewReplacer("{user}", strconv.Itoa(user), "{round}", strconv.Itoa(round)).Replace(sql)
			args = []any{pgx.QueryExecModeExec}
		case strings.Contains(sql, "$1"):
			args = append(args, user)
		}
		rows, _ := conn.Query(b.Context(), sql, args...) // the error is also that of the rows
		for rows.Next() {
			for _, value := range rows.RawValues() {
				_, _ = digest.Write(value)
			}
		}
		if err := rows.Err(); err != nil {
			b.Fatalf("%s: %v", sql, err)
		}
		_, _ = digest.Write([]byte(rows.CommandTag().String()))
	}
	return digest.Sum64()
}

// usage is what the simulator's process has used.
type usage struct {
	cpu                time.Duration
	allocations, bytes int64
}

func (u usage) since(before usage) usage {
	return usage{u.cpu - before.cpu, u.allocations - before.allocations, u.bytes - before.bytes}
}

// simulatorChildEnv is set for the copy of the test program that runs the simulator.
const simulatorChildEnv = "ANYWRITER_SHAPES_CHILD"

// simulatorChild is a process that runs serveAsChild.
type simulatorChild struct {
	dsn       string
	requests  io.Writer
	responses *bufio.Reader
}

func startSimulatorChild(b *testing.B) *simulatorChild {
	cmd := exec.Command(os.Args[0], "-test.run=^$", "-test.bench=^BenchmarkShapes$", "-test.benchtime=1x")
	for _, name := range []string{"test.cpuprofile", "test.memprofile"} {
		if file := flag.Lookup(name).Value.String(); file != "" {
			cmd.Args = append(cmd.Args, "-"+name+"="+file+".simulator")
		}
	}
	cmd.Env = append(os.Environ(), simulatorChildEnv+"=1")
	cmd.Stderr = os.Stderr
	requests, err := cmd.StdinPipe()
	require.NoError(b, err)
	responses, err := cmd.StdoutPipe()
	require.NoError(b, err)
	require.NoError(b, cmd.Start())
	b.Cleanup(func() { require.NoError(b, errors.Join(requests.Close(), cmd.Wait())) })
	child := &simulatorChild{requests: requests, responses: bufio.NewReader(responses)}
	_, err = fmt.Fscanln(child.responses, &child.dsn)
	require.NoError(b, err)
	return child
}

func (c *simulatorChild) usage(b *testing.B) (u usage) {
	_, err := fmt.Fprintln(c.requests)
	require.NoError(b, err)
	_, err = fmt.Fscanln(c.responses, &u.cpu, &u.allocations, &u.bytes)
	require.NoError(b, err)
	return u
}

// serveAsChild prints the address of a new cluster, and then its usage for each line of input, until that ends.
func serveAsChild(b *testing.B) {
	sim, err := simnode.Start(b.Context(), simnode.Config{ServerVersion: 18})
	require.NoError(b, err)
	defer func() { require.NoError(b, sim.Close()) }()
	fmt.Println(toNode(sim, 1))
	for requests := bufio.NewScanner(os.Stdin); requests.Scan(); {
		var stats runtime.MemStats
		runtime.ReadMemStats(&stats)
		fmt.Println(int64(longtest.CPUTime()), stats.Mallocs, stats.TotalAlloc)
	}
}
