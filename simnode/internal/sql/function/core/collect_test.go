package core

import (
	"strings"
	"testing"

	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

func TestStringAggEndsAtItsLimit(t *testing.T) {
	a := &joined{any: true, text: make([]byte, maxJoined-2)}
	if err := a.Add([]types.Datum{"abc", ""}); err == nil || !strings.Contains(err.Error(), "out of memory") {
		t.Fatalf("got %v, want out of memory", err)
	}
}
