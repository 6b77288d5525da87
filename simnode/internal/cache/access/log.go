package access

import (
	"fmt"
	"slices"

	"github.com/anywriter/anywriter/simnode/hook"
)

// The keys that belong to no table. No table has the OID 0.
const (
	// Everything conflicts with all keys.
	Everything = ""
	// Schema is read by every statement, so that each conflicts with a schema change.
	Schema = "\x00\x00\x00\x00schema"
)

// Channel returns the key that NOTIFY writes and a listener reads.
func Channel(database uint32, name string) string {
	return fmt.Sprintf("\x00\x00\x00\x00channel %d %s\x00", database, name)
}

const (
	// tableBytes is the length of a table's key.
	tableBytes = 4
	// many accesses of one mode to one table count as one access to the whole table.
	many = 1000
)

// Log has the accesses of one session. The zero value is off, and so is a nil Log. A Log that is
// off notes nothing. One goroutine uses it at a time.
type Log struct {
	on      bool
	noted   set // since the last Take
	held    set // the locks of the transaction
	watched set // what a SERIALIZABLE transaction has read
}

// Switch turns the log on, or turns it off and empties it.
func (l *Log) Switch(on bool) {
	if on != l.on {
		*l = Log{on: on}
	}
}

// On reports whether the log notes anything.
func (l *Log) On() bool { return l != nil && l.on }

// Note adds an access of the running statement.
func (l *Log) Note(key string, mode hook.Mode) {
	if l.On() {
		l.noted.add(hook.Access{Key: key, Mode: mode})
	}
}

// Hold is Note for an access that lasts until the transaction ends, as a lock does.
func (l *Log) Hold(key string, mode hook.Mode) {
	if l.On() {
		l.noted.add(hook.Access{Key: key, Mode: mode})
		l.held.add(hook.Access{Key: key, Mode: mode})
	}
}

// Watch adds a read on which every later statement of the transaction depends.
func (l *Log) Watch(key string) {
	if l.On() {
		l.watched.add(hook.Access{Key: key, Mode: hook.Read})
	}
}

// Release notes that the running statement may give up any lock of the transaction.
func (l *Log) Release() { l.Add(l.held.list) }

// End notes that the running statement ends the transaction.
func (l *Log) End() {
	if l.on {
		l.Release()
		l.Add(l.watched.list)
		l.held, l.watched = set{}, set{}
	}
}

// Add notes accesses, such as those that Take has returned.
func (l *Log) Add(list []hook.Access) {
	for _, a := range list {
		l.Note(a.Key, a.Mode)
	}
}

// Take returns what was noted since the last call, each access once.
func (l *Log) Take() []hook.Access {
	l.Add(l.watched.list)
	list := l.noted.list
	l.noted = set{}
	return list
}

// set has accesses in the order in which they came first.
type set struct {
	list   []hook.Access
	has    map[hook.Access]bool
	counts map[hook.Access]int // by the access to the whole table
}

func (s *set) add(a hook.Access) {
	whole := wholeTable(a)
	if s.has[a] || s.has[whole] {
		return
	}
	if s.has == nil {
		s.has, s.counts = map[hook.Access]bool{}, map[hook.Access]int{}
	}
	if s.counts[whole]++; s.counts[whole] > many {
		s.list = slices.DeleteFunc(s.list, func(b hook.Access) bool { return wholeTable(b) == whole })
		a = whole
	}
	s.has[a], s.list = true, append(s.list, a)
}

func wholeTable(a hook.Access) hook.Access {
	return hook.Access{Key: a.Key[:min(len(a.Key), tableBytes)], Mode: a.Mode}
}
