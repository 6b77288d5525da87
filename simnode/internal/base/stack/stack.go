package stack

// chunkSize is how many entries share an array.
const chunkSize = 1024

// Of is a stack of T. The zero value is empty. It is not safe for concurrent use.
type Of[T any] struct {
	full [][]T // of chunkSize entries each
	top  []T
}

// On returns an empty stack whose first entries go into room.
func On[T any](room []T) Of[T] { return Of[T]{top: room[:0]} }

// Len gives the number of entries.
func (s *Of[T]) Len() int { return len(s.full)*chunkSize + len(s.top) }

// Cap gives the number of entries that there is room for.
func (s *Of[T]) Cap() int { return len(s.full)*chunkSize + cap(s.top) }

// At gives entry i, counted from the oldest. The pointer is valid until the next Push.
func (s *Of[T]) At(i int) *T {
	if chunk := i / chunkSize; chunk < len(s.full) {
		return &s.full[chunk][i%chunkSize]
	}
	return &s.top[i%chunkSize]
}

// Push adds an entry.
func (s *Of[T]) Push(v T) {
	if len(s.top) == chunkSize {
		s.full, s.top = append(s.full, s.top), make([]T, 0, chunkSize)
	}
	s.top = append(s.top, v)
}

// Reset removes all entries, and keeps the room for up to one chunk.
func (s *Of[T]) Reset() {
	clear(s.top)
	s.full, s.top = nil, s.top[:0]
}

// Pop removes the newest entry and gives it. There must be one.
func (s *Of[T]) Pop() (v T) {
	if len(s.top) == 0 {
		last := len(s.full) - 1
		s.top, s.full[last] = s.full[last], nil
		s.full = s.full[:last]
	}
	last := len(s.top) - 1
	v, s.top[last] = s.top[last], v
	s.top = s.top[:last]
	return v
}
