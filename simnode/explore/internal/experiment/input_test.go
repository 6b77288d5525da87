package experiment

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/simnode/explore/internal/traffic"
)

func TestOtherInputsAreRaced(t *testing.T) {
	const part = "--x\r\nContent-Disposition: form-data; name=\"code\"\r\n\r\n"
	for name, test := range map[string]struct {
		// bodies has each request's body, and after a bar the key that the service has looked up.
		bodies [2]string
		raced  bool
	}{
		"a chosen code in JSON":       {[2]string{`{"url": "a"}|x7k2`, `{"url": "b", "code": "Spring Sale"}|spring-sale`}, true},
		"a null and a chosen code":    {[2]string{`{"code": null}|x7k2`, `{"code": "Sale"}|sale`}, true},
		"an empty field of a form":    {[2]string{`url=a&code=|x7k2`, `url=b&code=Sale|sale`}, true},
		"a generated code comes last": {[2]string{`code=Sale|sale`, `code=|x7k2`}, true},
		"an argument in GraphQL":      {[2]string{`{"query": "mutation { add(url: \"a\") }"}|x7k2`, `{"query": "mutation { add(url: \"a\", code: \"Sale\") }"}|sale`}, true},
		"a multipart field":           {[2]string{part + "\r\n--x--|x7k2", part + "Sale\r\n--x--|sale"}, true},
		"an XML element":              {[2]string{`<a><code></code></a>|x7k2`, `<a><code>Sale</code></a>|sale`}, true},
		"a value that means generate": {[2]string{`code=auto|x7k2`, `code=sale|sale`}, true},
		"two chosen codes":            {[2]string{`{"code": "sale"}|sale`, `{"code": "fair"}|fair`}, false},
		"two generated codes":         {[2]string{`url=a|x7k2`, `url=b|p0q9`}, false},
		"an ID that occurs by chance": {[2]string{`size=17|17`, `size=17|18`}, false},
	} {
		var exchanges []*traffic.Exchange
		for _, text := range test.bodies {
			x := exchange("POST /links", 200, "", "t1")
			body, key, _ := strings.Cut(text, "|")
			x.Request.Body, x.Footprint.Keys = []byte(body), []string{key}
			exchanges = append(exchanges, x)
		}
		require.Equal(t, test.raced, otherInputs(Classify(exchanges)) != nil, name)
	}
}
