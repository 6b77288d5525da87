package main

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestMisplacedNameIsNotShown(t *testing.T) {
	t.Setenv(dsnVariable, "")
	for _, dsn := range []string{"postgres://app:s3cret@n1/db?a=b", `host=n1 password='"s3cret'`, "app:s3cret@n1", "postgres://app:a/ s3cret@n1"} {
		for _, args := range [][]string{
			{dsn},
			{"sim", dsn},
			{"fence", dsn},
			{"fence", "status", dsn, dsn},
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

func TestAnArgumentWithoutAPasswordIsShown(t *testing.T) {
	for _, arg := range []string{"@app/db", "node_modules/@app/db", "db@2.sql", "@", "npm run db:migrate -w @app/db"} {
		for _, args := range [][]string{{"sim", "--port=0", "--init", arg}, {"explore", "--init=" + arg, "--", "true"}} {
			var out strings.Builder
			assert.NotZero(t, run(t.Context(), args, &out, &out), args)
			assert.Contains(t, out.String(), arg, args)
		}
	}
}

func TestAPasswordWithABlankIsNotShown(t *testing.T) {
	for _, arg := range []string{"app:hunter two@localhost/db", "app:hunter @localhost/db", "migrate app:hunter two@localhost/db"} {
		var out strings.Builder
		assert.NotZero(t, run(t.Context(), []string{"sim", "--port=0", "--init", arg}, &out, &out), arg)
		assert.NotContains(t, out.String(), "hunter", arg)
	}
}
