package instances

import (
	"bufio"
	"context"
	"database/sql"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/exec"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/driver"
)

// jobVariable makes the test program an instance. It holds a job as JSON.
const jobVariable = "ANYWRITER_TEST_INSTANCE"

// job is the work of an instance in a process of its own: it raises a counter, and reads it.
type job struct {
	DSN string
	// UsesPgx replaces the driver by pgx's stdlib.
	UsesPgx bool
	// Run is the counter's key, and Instance is unique among its processes.
	Run, Instance int
	// Interval is the length of a round. All instances write at the start of each round, so that writes on
	// two servers collide. Timeout limits each call.
	Interval, Timeout time.Duration
}

// call is a line of a process's output.
type call struct {
	Instance     int
	IsRead       bool
	Began, Ended time.Time
	// Port is the server that has confirmed the call, and N is the counter's value there. Both are 0 with Err.
	Port, N int
	Err     string
}

const (
	countSQL = `with recorded as (insert into updates (run, instance, round) values ($1, $2, $3))
	update counters set n = n + 1 where run = $1 returning inet_server_port(), n`
	readSQL = "select inet_server_port(), n from counters where run = $1"
	// readInterval is rare enough to add little load.
	readInterval = 500 * time.Millisecond
)

// runProcess does a job until the standard input ends. It returns the exit status.
func runProcess(text string) int {
	var j job
	err := json.Unmarshal([]byte(text), &j)
	var config cluster.Config
	if err == nil {
		config, err = cluster.ParseConfig(j.DSN)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	config.Logger = slog.New(slog.NewTextHandler(os.Stderr, nil))
	db := sql.OpenDB(driver.NewConnector(config))
	if j.UsesPgx {
		db, _ = sql.Open("pgx", j.DSN) // the driver is registered, and the first call reports a wrong name
	}
	defer db.Close()

	running, stop := context.WithCancel(context.Background())
	var loops sync.WaitGroup
	loops.Go(func() { // ends with stop
		j.repeat(running, false, j.Interval, func(ctx context.Context, round int) *sql.Row {
			return db.QueryRowContext(ctx, countSQL, j.Run, j.Instance, round)
		})
	})
	loops.Go(func() { // ends with stop
		j.repeat(running, true, readInterval, func(ctx context.Context, _ int) *sql.Row { return db.QueryRowContext(ctx, readSQL, j.Run) })
	})
	_, _ = io.Copy(io.Discard, os.Stdin) // an error ends the input too
	stop()
	loops.Wait()
	return 0
}

func (j job) repeat(running context.Context, isRead bool, interval time.Duration, query func(context.Context, int) *sql.Row) {
	for round := 0; ; round++ {
		select {
		case <-running.Done():
			return
		case <-time.After(time.Until(time.Now().Truncate(interval).Add(interval))):
		}
		c := call{Instance: j.Instance, IsRead: isRead, Began: time.Now()}
		ctx, cancel := context.WithTimeout(context.Background(), j.Timeout)
		if err := query(ctx, round).Scan(&c.Port, &c.N); err != nil {
			c.Err = err.Error()
		}
		cancel()
		c.Ended = time.Now()
		_ = json.NewEncoder(os.Stdout).Encode(c) // it fails only if the test has ended
	}
}

// process is a running job.
type process struct {
	job
	*os.Process
	// stop returns when the process has ended its calls. It may be called again.
	stop func()
}

// startProcess passes each call of the job to record, and the driver's log to log.
func startProcess(t testing.TB, j job, record func(call), log io.Writer) *process {
	text, err := json.Marshal(j)
	require.NoError(t, err)
	self, err := os.Executable()
	require.NoError(t, err)
	cmd := exec.Command(self)
	cmd.Env, cmd.Stderr = append(os.Environ(), jobVariable+"="+string(text)), log
	input, err := cmd.StdinPipe()
	require.NoError(t, err)
	output, err := cmd.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, cmd.Start())
	var reader sync.WaitGroup
	reader.Go(func() { // ends with the process
		lines := bufio.NewScanner(output)
		for lines.Scan() {
			var c call
			assert.NoError(t, json.Unmarshal(lines.Bytes(), &c))
			record(c)
		}
		assert.NoError(t, lines.Err())
	})
	p := &process{job: j, Process: cmd.Process, stop: sync.OnceFunc(func() {
		assert.NoError(t, input.Close())
		hang := time.AfterFunc(hangTimeout, func() { _ = cmd.Process.Kill() }) // Wait reports it
		defer hang.Stop()
		reader.Wait()
		assert.NoError(t, cmd.Wait(), "instance %d", j.Instance) // it fails after a data race too
	})}
	t.Cleanup(p.stop)
	return p
}

// pause stops the process, as a long pause of its machine does.
func (p *process) pause(t testing.TB) (resume func()) {
	signal(t, "STOP", fmt.Sprint(p.Pid))
	resume = sync.OnceFunc(func() { signal(t, "CONT", fmt.Sprint(p.Pid)) })
	t.Cleanup(resume)
	return resume
}

// signal uses the shell, because package syscall lacks SIGSTOP on Windows. pids has spaces between the IDs.
func signal(t testing.TB, name, pids string) {
	assert.NoError(t, exec.Command("/bin/sh", "-c", "kill -"+name+" "+pids).Run())
}
