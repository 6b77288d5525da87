package wire

import (
	"bytes"
	"errors"
	"io"
	"os"
	"sync"
	"time"
)

const (
	// aheadDelay is how long a command runs at least before the server begins to
	// read ahead. Most commands are over by then and never pay for a goroutine.
	aheadDelay = 5 * time.Millisecond
	// aheadBytes is how much is read ahead of the command that runs. A client that
	// vanishes after having sent more is noticed when the server writes to it.
	aheadBytes = 256 << 10
	aheadChunk = 4 << 10
)

// ahead is the reading side of a connection. While a command runs it goes on
// reading in the background, so that the end of the connection is noticed. Read,
// close and join are the connection's own goroutine's.
type ahead struct {
	src     io.Reader
	gone    func() // called when the connection has ended under a running command
	timer   *time.Timer
	arrived chan struct{} // a token: something below changed
	joined  sync.WaitGroup

	mu       sync.Mutex
	watching bool // a command runs
	rested   bool // a command has ended since the timer was set
	armed    bool // the timer will call background
	reading  bool // background owns the connection's reading side
	closed   bool
	data     bytes.Buffer
	err      error
}

func newAhead(src io.Reader, gone func()) *ahead {
	a := &ahead{src: src, gone: gone, arrived: make(chan struct{}, 1)}
	a.timer = time.AfterFunc(time.Hour, a.background)
	a.timer.Stop()
	return a
}

// Read gives what was read ahead, or reads from the connection. Calling it says
// that no command runs.
func (a *ahead) Read(p []byte) (int, error) {
	for {
		a.mu.Lock()
		if a.data.Len() > 0 {
			n, _ := a.data.Read(p)
			a.mu.Unlock()
			return n, nil
		}
		err, reading := a.err, a.reading
		a.watching, a.rested = false, true
		a.mu.Unlock()
		if err != nil {
			return 0, err
		}
		if !reading {
			return a.src.Read(p)
		}
		<-a.arrived
	}
}

// watch begins to look after the connection, a while from now; the next Read ends
// that.
func (a *ahead) watch() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.watching = true
	if a.armed || a.reading || a.closed || a.err != nil {
		return
	}
	a.arm()
}

// arm sets the timer; the mutex is held. It stays set when the command ends: to set and stop
// it for each command would wake the runtime's poller each time.
func (a *ahead) arm() {
	a.armed, a.rested = true, false
	a.joined.Add(1)
	a.timer.Reset(aheadDelay)
}

// disarm stops the timer; the mutex is held.
func (a *ahead) disarm() {
	if a.armed && a.timer.Stop() {
		a.armed = false
		a.joined.Done()
	}
}

// background runs in the timer's goroutine. It ends when a byte or an error
// arrives after the command is over, when enough was read, or when the connection
// is closed.
func (a *ahead) background() {
	defer a.joined.Done()
	a.mu.Lock()
	a.armed = false
	start := a.watching && !a.reading && !a.closed && a.err == nil
	if start && a.rested { // the timer was set for an earlier command
		a.arm()
		start = false
	}
	a.reading = a.reading || start
	a.mu.Unlock()
	if !start {
		return
	}
	chunk := make([]byte, aheadChunk)
	for more := true; more; {
		n, err := a.src.Read(chunk)
		more = a.took(chunk[:n], err)
	}
}

// took keeps what background read and reports whether it shall go on.
func (a *ahead) took(data []byte, err error) bool {
	a.mu.Lock()
	a.data.Write(data)
	woken := errors.Is(err, os.ErrDeadlineExceeded)
	if !woken {
		a.err = err
	}
	ended := a.err != nil && a.watching
	a.reading = err == nil && a.watching && !a.closed && a.data.Len() < aheadBytes
	more := a.reading
	a.mu.Unlock()
	select {
	case a.arrived <- struct{}{}:
	default:
	}
	if ended {
		a.gone()
	}
	return more
}

// join waits for the background; the connection must be closed already.
func (a *ahead) join() {
	a.mu.Lock()
	a.closed = true
	a.disarm()
	a.mu.Unlock()
	a.joined.Wait()
}
