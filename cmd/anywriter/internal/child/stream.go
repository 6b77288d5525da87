package child

import (
	"fmt"
	"io"
	"os"
	"time"
)

const (
	// ResultLimitBytes is how much standard output Capture keeps. It is far more than a result that can be
	// compared.
	ResultLimitBytes = 8 << 20
	// logBytes of standard error are searched for a stack trace. They hold the stacks of thousands of
	// goroutines, which a fatal error prints after its message.
	logBytes = 4 << 20
)

// Limit is a token bucket for a program's output. The zero value sets no limit.
type Limit struct {
	// Bytes is the size of the bucket.
	Bytes int
	// BytesPerSecond refills the bucket. If it is 0, Bytes limits the total.
	BytesPerSecond int
}

// String describes the limit for an error.
func (l Limit) String() string {
	if l.BytesPerSecond == 0 {
		return fmt.Sprintf("%d MiB", l.Bytes>>20)
	}
	return fmt.Sprintf("%d MiB at more than %d MiB a second", l.Bytes>>20, l.BytesPerSecond>>20)
}

// stream is a pipe, and the end of what a program has written to it.
type stream struct {
	name      string
	keepBytes int
	limit     Limit
	echo      io.Writer

	r, w *os.File
	done chan struct{} // closed when the reader has ended; the fields below may be read then

	kept        []byte
	usedBytes   float64   // of the limit's bucket
	first, last time.Time // of the writes
}

// open starts to read. It calls flooded if the output exceeds the limit.
func (s *stream) open(flooded func(error)) (err error) {
	if s.r, s.w, err = os.Pipe(); err != nil {
		return err
	}
	s.done = make(chan struct{})
	go func() { // ends with the pipe's writers, at the limit, or with close
		defer close(s.done)
		buffer := make([]byte, 32<<10)
		for {
			n, err := s.r.Read(buffer)
			if err != nil {
				return
			}
			_, _ = s.echo.Write(buffer[:n]) // the program goes on if the user's pipe is closed
			if withinLimit := s.add(buffer[:n], time.Now()); !withinLimit {
				flooded(fmt.Errorf("%w: it was stopped after %v on %s", ErrFlood, s.limit, s.name))
				return
			}
		}
	}()
	return nil
}

// add keeps a piece of output, and reports whether the stream is still within its limit.
func (s *stream) add(p []byte, now time.Time) bool {
	if s.first.IsZero() {
		s.first, s.last = now, now
	}
	s.usedBytes = max(s.usedBytes-now.Sub(s.last).Seconds()*float64(s.limit.BytesPerSecond), 0) + float64(len(p))
	s.last = now
	s.kept = append(s.kept[max(len(s.kept)-s.keepBytes, 0):], p...)
	return s.limit.Bytes == 0 || s.usedBytes <= float64(s.limit.Bytes)
}

func (s *stream) close() {
	_, _ = s.r.Close(), s.w.Close()
	<-s.done
}

func (s *stream) text() string { return string(s.kept) }

// printing reports whether the time since the last write is shorter than that of the writes.
func (s *stream) printing() bool { return len(s.kept) > 0 && time.Since(s.last) < s.last.Sub(s.first) }

// await waits for the end of the streams, for limit at most. It reports whether they have ended.
func await(limit time.Duration, streams ...*stream) bool {
	timeout := time.After(limit)
	for _, s := range streams {
		select {
		case <-s.done:
		case <-timeout:
			return false
		}
	}
	return true
}
