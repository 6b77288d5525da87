package callsite

import (
	"runtime"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestCallSitesWithAndWithoutTrimpath(t *testing.T) {
	// The frames of a module "shop", by a short name: function, full path, and path with -trimpath.
	frames := map[string][3]string{
		"socket": {"net.(*conn).Read", "/go/src/net/net.go", "net/net.go"},
		"http":   {"net/http.(*body).Read", "/go/src/net/http/transfer.go", "net/http/transfer.go"},
		"sql":    {"database/sql.(*DB).ExecContext", "/go/src/database/sql/sql.go", "database/sql/sql.go"},
		"pgx":    {"github.com/jackc/pgx/v5.(*Conn).Exec", "/mod/github.com/jackc/pgx/v5@v5.7.0/conn.go", "github.com/jackc/pgx/v5@v5.7.0/conn.go"},
		"listen": {"github.com/jackc/pgx/v5.(*Conn).WaitForNotification", "/mod/github.com/jackc/pgx/v5@v5.7.0/conn.go", "github.com/jackc/pgx/v5@v5.7.0/conn.go"},
		"orm":    {"gorm.io/gorm.(*DB).Save", "/mod/gorm.io/gorm@v1.31.0/api.go", "gorm.io/gorm@v1.31.0/api.go"},
		"vendor": {"gorm.io/gorm.(*DB).Save", "/shop/vendor/gorm.io/gorm/api.go", "gorm.io/gorm@v1.31.0/api.go"},
		"own":    {ownModule + "/simnode/simtest.program.func1", "/anywriter/simnode/simtest/explore.go", ownModule + "@v0.0.0/simnode/simtest/explore.go"},
		"sqlc":   {"shop/db.(*Queries).Pay", "/shop/db/query.sql.go", "shop/db/query.sql.go"},
		"store":  {"shop/store.Get[...]", "/shop/store/get.go", "shop/store/get.go"},
		"exec":   {"shop/store.(*DB).Exec", "/shop/store/db.go", "shop/store/db.go"},
		"local":  {"example.com/lib%2ev2.Pay", "/lib/pay.go", "example.com/lib.v2@v0.0.0/pay.go"},
		"test":   {"shop/api_test.TestPay.func1", "/shop/api/pay_test.go", "shop/api/pay_test.go"},
	}
	for stack, want := range map[string]string{
		"socket pgx sql orm store test own": "store/get.go:7 pay_test.go:7",
		"sql vendor test":                   "pay_test.go:7",
		"pgx sqlc store":                    "store/get.go:7",
		"pgx exec store":                    "store/get.go:7",
		"socket orm local":                  "example.com/lib.v2/pay.go:7",
		"socket pgx orm":                    "",
		"socket pgx":                        "not waiting",
		"socket pgx listen test":            "not waiting",
		"socket http test":                  "not waiting",
		"store test":                        "not waiting",
	} {
		for path, root := range map[int]string{1: "/go/src/", 2: ""} {
			var list []runtime.Frame
			for name := range strings.FieldsSeq(stack) {
				list = append(list, runtime.Frame{Function: frames[name][0], File: frames[name][path], Line: 7})
			}
			sites, ok := build{module: "shop", pkg: "shop/api", stdRoot: root}.callSites(list)
			if !ok {
				sites = []string{"not waiting"}
			}
			require.Equal(t, want, strings.Join(sites, " "), "%s, with the root %q", stack, root)
		}
	}
}
