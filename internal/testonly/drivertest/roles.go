package drivertest

import (
	"database/sql"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
)

// RoleLog is a listener for changes of roles and for retries.
type RoleLog struct {
	mu      sync.Mutex
	changes []string // "node role"
	whys    map[string]string
	retries map[string]int // by kind
	warned  []string
}

func (l *RoleLog) listener() cluster.EventListener {
	l.whys, l.retries = map[string]string{}, map[string]int{}
	return cluster.EventListener{
		RoleChanged: func(node string, to cluster.Role, why string) {
			l.mu.Lock()
			defer l.mu.Unlock()
			change := node + " " + to.String()
			l.changes = append(l.changes, change)
			l.whys[change] = why
		},
		Retried: func(_, kind string) {
			l.mu.Lock()
			defer l.mu.Unlock()
			l.retries[kind]++
		},
		Warned: func(message string) {
			l.mu.Lock()
			defer l.mu.Unlock()
			l.warned = append(l.warned, message)
		},
	}
}

// Why returns the reason with which a node was given a role, and whether it was.
func (l *RoleLog) Why(node string, to cluster.Role) (string, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	why, found := l.whys[node+" "+to.String()]
	return why, found
}

// Changes returns the changes so far, each as "node role".
func (l *RoleLog) Changes() []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.changes)
}

// Retries counts the retries of one kind.
func (l *RoleLog) Retries(kind string) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.retries[kind]
}

// Warnings returns the warnings so far.
func (l *RoleLog) Warnings() []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.warned)
}

// OpenRoles opens a DB whose changes of roles are recorded.
func OpenRoles(t testing.TB, dsn string) (*sql.DB, *RoleLog) {
	t.Helper()
	longtest.CheckClock(t)
	config, err := driver.ParseConfig(Patient(dsn))
	require.NoError(t, err)
	log := &RoleLog{}
	config.Events = log.listener()
	db := sql.OpenDB(driver.NewConnector(config))
	t.Cleanup(func() { require.NoError(t, db.Close()) })
	require.Eventually(t, func() bool { return db.Ping() == nil }, 20*time.Second, time.Millisecond)
	return db, log
}

// WaitRoles waits until the nodes have answered and have these roles.
func WaitRoles(t testing.TB, db *sql.DB, want ...cluster.Role) {
	t.Helper()
	var got []cluster.Role
	require.Eventually(t, func() bool {
		got = got[:0]
		up := true
		for _, n := range ClusterOf(t, db).Stats().Nodes {
			got = append(got, n.Role)
			up = up && n.State.Serving()
		}
		return up && slices.Equal(got, want)
	}, 20*time.Second, 2*time.Millisecond, "want %v", want)
}
