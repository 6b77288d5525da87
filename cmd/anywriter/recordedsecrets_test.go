package main

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
)

// shopWithLogins has tests that send a password in some kind of body, store it under a harmless name, print
// it, and fail.
func shopWithLogins(t *testing.T) workplace {
	requireCurl(t)
	return newWorkplace(t, map[string]string{
		"s.sql": "create table log (v text)",
		"tests.sh": `kind=$1 user=$2 pw=$3
url="$SERVICE_URL/login?sql=${SQL-insert+into+log+values+('sent+$pw+now')}"
case $kind in
graphql) curl -s "$url" -d "{\"query\": \"mutation { login(name: \\\"$user\\\", password: \\\"$pw\\\") }\"}" ;;
xml) curl -s "$url" -H 'Content-Type: text/xml' -d "<login><w:Password Type=\"text\">$pw</w:Password></login>" ;;
multipart) curl -s "$url" -F "password=$pw;type=text/plain" ;;
basic) curl -s "$url" -u "$user:$pw" ;;
esac
echo "the login of $user with $pw has failed"
exit 1`,
	})
}

func TestARecordedSecretIsHiddenEverywhere(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	const flags = `anywriter explore --init s.sql --serve shop --each-request --budget 20 --html page.html --invariant 'select from log' `
	for kind, password := range map[string]string{"graphql": "sesame", "xml": "xyzzy-plugh", "multipart": "hunter2", "basic": "opensesame"} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			w, command := shopWithLogins(t), " -- sh tests.sh "+kind+" admin "+password
			status, r := w.explore(strings.TrimPrefix(flags, "anywriter explore") + command)
			require.Equal(t, 1, status, r.Error)
			require.Contains(t, r.Finding.Replay, ` -- sh tests.sh `+kind+` admin "$PASSWORD"`)
			require.NotContains(t, string(outcome{report: &r.Report}.json())+r.String()+w.read("page.html"), password)

			status, stdout, stderr := w.run("PASSWORD=" + password + "; " + r.Finding.Replay)
			require.Equal(t, 1, status, stderr)
			require.Contains(t, stdout, "sent (hidden) now")
			require.NotContains(t, stdout+stderr, password)

			status, stdout, stderr = w.run("SQL=select+from+log " + flags + command)
			require.Equal(t, exitNoVerdict, status, stdout)
			require.Contains(t, stderr, "the login of admin with (hidden) has failed")
			require.NotContains(t, stdout+stderr+w.read("page.html"), password)
		})
	}
}

func TestAHarmlessLineHasNoRecordedSecret(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	w := newWorkplace(t, map[string]string{
		"s.sql": "create table log (v text)",
		// A request with two commits is repeated after a failure, and its duplicates are accepted.
		"tests.sh": `curl -s -u "ann:$1" "$SERVICE_URL/a" --data-urlencode "sql=begin; insert into log values ('sent $1 now'); commit; insert into log values ('$1')"`,
	})
	requireCurl(t)
	_, r := w.explore("--init s.sql --serve shop --each-request --budget 60 --html page.html -- sh tests.sh sesame")
	require.NotEmpty(t, r.Harmless, "%s%s", &r.Report, r.Error)
	require.Contains(t, r.Harmless[0].Replay, `tests.sh "$PASSWORD"`)
	require.NotContains(t, string(outcome{report: &r.Report}.json())+r.String()+w.read("page.html"), "sesame")
}
