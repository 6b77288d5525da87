package dialect_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/dsql/dialect"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
)

func TestParseReadsDSQLsOwnSyntax(t *testing.T) {
	for text, want := range map[string]string{
		"create index async on t (a)":                                     `index "" on t async=true`,
		"CREATE UNIQUE INDEX /* é */ Async IF NOT EXISTS i ON t (a)":      `index "i" on t async=true`,
		"create index async async on async (async)":                       `index "async" on async async=true`,
		"alter table async t validate constraint c":                       "alter t async=true",
		`alter table async if exists only s."T" validate constraint c`:    "alter T async=true",
		"alter table async async validate constraint c":                   "alter async async=true",
		"alter table async add column a int":                              "alter async async=false",
		"alter table async.t drop column a":                               "alter t async=false",
		"AWS IAM GRANT App TO 'arn:a''b'":                                 "&{Role:app ARN:arn:a'b Revoke:false}",
		"-- é\naws iam revoke \"App\" from $$arn$$":                       "&{Role:App ARN:arn Revoke:true}",
		"select '; create index async on t (a)', 1 as iam":                "SELECT",
		"set search_path to 'iam'; create index async i on t (a); select": `SET; index "i" on t async=true; SELECT`,
	} {
		stmts, err := dialect.Parse(text)
		if err != nil {
			t.Errorf("%s: %v", text, err)
			continue
		}
		var got, texts []string
		for _, s := range stmts {
			texts = append(texts, s.Text)
			switch n := s.Node.(type) {
			case *ast.CreateIndex:
				got = append(got, fmt.Sprintf("index %q on %s async=%t", n.Name, n.Table.Name, n.Async))
			case *ast.AlterTable:
				got = append(got, fmt.Sprintf("alter %s async=%t", n.Table.Name, n.Async))
			case *ast.IAMGrant:
				got = append(got, fmt.Sprintf("&{Role:%s ARN:%s Revoke:%t}", n.Role, n.ARN, n.Revoke))
			default:
				got = append(got, s.Kind.String())
			}
		}
		if strings.Join(got, "; ") != want || strings.Join(texts, "; ") != text {
			t.Errorf("%s: got %q with the texts %q, want %s", text, got, texts, want)
		}
	}
}

func TestSyntaxErrorsKeepTheirPositions(t *testing.T) {
	for text, want := range map[string]int32{
		"select 'é'; create index async i on t (a) oops": 43,
		"aws iam grant app from 'arn'":                   19,
		"aws iam grant app to arn":                       22,
		"aws iam grant app to 'a', 'b'":                  25,
		"aws iam revoke app":                             19,
		"aws iam":                                        8,
		"alter table async t add column a int":           19,
	} {
		_, err := dialect.Parse(text)
		if e, ok := errors.AsType[*sqlerr.Error](err); !ok || e.Code != "42601" || e.Position != want {
			t.Errorf("%s: got %#v, want 42601 at %d", text, err, want)
		}
	}
}

func TestCheckSetting(t *testing.T) {
	for name, want := range map[string][2]bool{ // whether SET and SET LOCAL are allowed
		"TimeZone": {true, true}, "app.tenant": {true, true}, "simnode.node_id": {true, true}, "role": {false, true},
		"statement_timeout": {}, "session_authorization": {}, "enable_sort": {},
	} {
		if got := [2]bool{dialect.CheckSetting(name, false) == nil, dialect.CheckSetting(name, true) == nil}; got != want {
			t.Errorf("%s: got %v, want %v", name, got, want)
		}
	}
}
