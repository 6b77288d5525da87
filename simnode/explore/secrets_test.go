package explore

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/simnode/explore/internal/traffic"
)

func TestATextIsSearchedForSecretsOnlyOnce(t *testing.T) {
	var exchanges []*traffic.Exchange
	for i := range 1000 {
		exchanges = append(exchanges, &traffic.Exchange{Request: traffic.Request{Target: fmt.Sprint("/?token=it's-", i)}})
	}
	s := Config{}.collectSecrets(exchanges)
	for text, want := range map[string]string{"": "", "POST /users": "POST /users", "token=it's-999": "token=(hidden)"} {
		require.Less(t, testing.AllocsPerRun(3, func() { s.hide(text) }), 5.0)
		require.Equal(t, want, s.hide(text))
	}
}
