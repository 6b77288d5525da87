package main

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestNeverRun(t *testing.T) {
	ended := func(test, action, message string) string {
		const event = `{"Action":%q,"Package":"p","Test":%q,"Output":%q}` + "\n"
		return fmt.Sprintf(event+event+event, "output", test, message, "output", test, "--- SKIP", action, test, "")
	}
	const page = "| `cannot compile` | another table |\n\n### Tests that CI skips\n| message | lacks |\n| `no such server` | a server |\n## Next\n"
	h := newHistory()
	h.add([]byte("go: downloading\n" + ended("TestOnce", "skip", "needs 18") + ended("TestNever/sub", "skip", "cannot compile") +
		ended("TestNever", "pass", "") + ended("TestListed", "skip", "too slow")))
	h.add([]byte(ended("TestOnce", "pass", "") + ended("TestListed", "skip", "a_test.go:7: no such server here")))
	assert.Equal(t, []string{"p TestNever/sub: cannot compile"}, h.neverRun(acceptedMessages(page)))
}
