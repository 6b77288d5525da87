package secret_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/anywriter/anywriter/internal/simsupport/secret"
)

func TestHideInSQL(t *testing.T) {
	// What stands between « and » is hidden.
	for _, marked := range []string{
		`create role r password «'x'»`,
		`ALTER USER r WITH ENCRYPTED PASSWORD «E'x\'y'» CONNECTION LIMIT 5`,
		`create group g password «$p$x$p$»`,
		`alter role r password /* new */ «U&'x'»`,
		`alter role r password «"x"»`,
		`alter role r password «x»`,
		`alter role r password «1234»`,
		`alter role r password null`,
		`alter role r pasword «'x'»`,
		`create user r identified by «'x'»`,
		`alter role r password «'x and the rest…»`,
		`select 1;« -- alter role r password 'x'»`,
		`create user mapping for r server s options (user «'u'», password «'x'»)`,
		`alter server s options (set sslpassword «'x'»)`,
		`create subscription s connection «'host=h password=x'» publication p`,
		`alter system set primary_conninfo = «'postgresql://u:x…»`,
		`select dblink_connect(«'password=''x y'''»)`,
		`do «$$ begin execute format('create role r password %L', 'x'); end $$»`,
		`select set_config(«'app.db_password'», «'x'», false)`,
		`insert into users (id, "passwordHash") values (1, «'x'»)`,
		`update users set api_key = «'x'» where id = $1`,
		`select crypt(«'x'», gen_salt(«'bf'»))`,
		`select pgp_sym_decrypt_bytea(data, «'x'») from t`,
		`insert into t values ('amqp://u:«x»@h')`,
		"-- name: GetPassword :one\nselect password from users where id = 7",
		`create table users (password text)`,
		`insert into t values ('plain', 1) -- it's = plain`,
	} {
		sql, want := strings.NewReplacer("«", "", "»", "").Replace(marked), marked
		for strings.Contains(want, "«") {
			before, rest, _ := strings.Cut(want, "«")
			_, after, _ := strings.Cut(rest, "»")
			want = before + secret.Hidden + after
		}
		assert.Equal(t, want, secret.HideInSQL(sql))
	}
}

func TestHideInError(t *testing.T) {
	for _, c := range []struct{ sql, message, want string }{
		{`create role r password 'x'`, `role "r" already exists`, `role "r" already exists`},
		{`create role r passwort 'x"y'`, `syntax error at or near "'x"y'"`, `syntax error at or near "(hidden)"`},
		{`create role r password 'xy…`, `unterminated quoted string at or near "'x…`, `unterminated quoted string at or near "(hidden)…`},
		{`select 'x'::int`, `invalid input syntax for type integer: "x"`, `invalid input syntax for type integer: "x"`},
		{`insert into t (password) values ($1)`, `it violates "t_pkey"`, `it violates "t_pkey"`},
	} {
		assert.Equal(t, c.want, secret.HideInError(c.message, c.sql))
	}
}
