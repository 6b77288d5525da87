package child

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestWithoutLoopbackProxy(t *testing.T) {
	const loopback = "127.0.0.1,localhost,::1"
	for inherited, added := range map[string]string{
		"no_proxy=a":                        "",
		"http_proxy=":                       "",
		"ALL_PROXY=p":                       " no_proxy=" + loopback + " NO_PROXY=" + loopback,
		"http_proxy=p NO_PROXY=a":           " no_proxy=a," + loopback + " NO_PROXY=a," + loopback,
		"HTTP_PROXY=p no_proxy=* NO_PROXY=": " no_proxy=* NO_PROXY=*",
	} {
		require.Equal(t, inherited+added, strings.Join(WithoutLoopbackProxy(strings.Fields(inherited)), " "))
	}
}
