//go:build unix

package browser

import (
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestThePageWarnsWhenItIsNotLive(t *testing.T) {
	t.Parallel()
	p := openSimPage(t)
	p.resize(1000, 500)
	warns := func(pattern string) {
		t.Helper()
		p.shows("#alert", pattern)
		p.until(`{
			scrollTo(0, document.body.scrollHeight);
			const r = $("#alert").getBoundingClientRect();
			return scrollY > 0 && document.elementFromPoint(r.x + 5, r.y + 5) == $("#alert");
		}`)
	}
	t.Cleanup(func() { _ = p.sim.signal(syscall.SIGCONT) }) // it has ended, unless the test has failed
	require.NoError(t, p.sim.signal(syscall.SIGSTOP))
	warns("suspended")
	require.NoError(t, p.sim.signal(syscall.SIGCONT))
	p.until(`$("#alert").textContent == ""`)
	p.shows("#summary", "^3 of 3")
	require.NoError(t, p.sim.interrupt())
	warns("has ended")
}
