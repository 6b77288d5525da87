package main

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestMisplacedNameIsNotShown(t *testing.T) {
	t.Setenv(dsnVariable, "")
	for _, dsn := range []string{"postgres://app:s3cret@n1/db?a=b", `host=n1 password='"s3cret'`} {
		for _, args := range [][]string{
			{dsn},
			{"sim", dsn},
			{"fence", dsn},
			{"fence", "status", dsn},
			{"demo", "--duration", dsn},
			{"sim", "--port=" + dsn},
			{"sim", "--" + dsn},
		} {
			var out strings.Builder
			assert.Equal(t, exitUsage, run(t.Context(), args, &out, &out), args)
			assert.NotContains(t, out.String(), "s3cret", args)
		}
	}
}
