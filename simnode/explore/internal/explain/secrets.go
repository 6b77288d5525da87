package explain

import (
	"cmp"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/anywriter/anywriter/simnode/explore/internal/record"
	"github.com/anywriter/anywriter/simnode/hook"
)

// hidden replaces a secret. Reports end up in CI logs, and test data may be a copy of real data.
const hidden = "(hidden)"

// secretName matches the name of a column, a JSON field or a parameter that may hold a secret.
const secretName = `\w*(?:passw|passphrase|secret|credential|token|(?:api|private|access|session|auth)_?key)\w*|` +
	`\w*(?:hash|hashed|digest|salt|pwd|cookie)(?:_\w*)?|(?:\w*_)?(?:pass|otp|jwt)(?:_\w*)?`

var (
	secretColumn = regexp.MustCompile(`(?i)(?:^|\W)(?:` + secretName + `)$`)
	// countOrFlag matches values such as those of token_count, token_used and password_changed_at.
	countOrFlag = regexp.MustCompile(`^(?:-?\d{1,5}(?:\.\d+)?|[tf]|true|false|\d{4}-\d\d-\d\d[ T\d:.+Z-]*)?$`)
	// secretValue matches a password hash or a JSON web token under any name.
	secretValue = regexp.MustCompile(`(?:\$(?:2[abxy]|argon2\w*|scrypt|pbkdf2[\w-]*)|\bpbkdf2_\w+|\bSCRAM-SHA-256)\$[\w$./+=,:-]+|\beyJ[\w-]+\.[\w-]+\.[\w-]*`)
	// secretField matches a named secret in JSON, in an SQL literal or in a form.
	secretField = regexp.MustCompile(`(?i)"(?:` + secretName + `)"\s*:\s*"((?:[^"\\]|\\.)*)|` +
		`\b(?:` + secretName + `)"?\s*=\s*'((?:[^']|'')*)|(?:^|[?&])(?:` + secretName + `)=([^&\s'"]+)`)
	secretParameter = regexp.MustCompile(`(?i)\b(?:` + secretName + `)"?\s*(?:=|<>|!=|in)\s*(?:\w*\s*\()?(\$\d+)`)
	insertLists     = regexp.MustCompile(`(?is)\binsert\s+into\s[^(]+\(([^)]*)\)\s*values\s*(.*)`)
	listToken       = regexp.MustCompile(`'(?:[^']|'')*'|\$\d+|[(),]|\w+`)
)

func isSecret(column string, v hook.Value) bool {
	return !v.Null && secretColumn.MatchString(column) && !countOrFlag.MatchString(v.Text)
}

// secrets is the set of values that a report must not show.
type secrets map[string]bool

// secretsOf collects the secrets that runs have read, sent or written. A run may be nil.
func secretsOf(runs ...*record.Run) secrets {
	s := secrets{}
	for _, run := range runs {
		if run == nil {
			continue
		}
		for i := range run.Statements[:min(len(run.Statements), maxSteps)] {
			s.addStatement(&run.Statements[i])
		}
		for _, commit := range run.Commits {
			for _, row := range commit.Rows {
				for i, v := range row.Values {
					s.add(row.Table.Columns[i].Name, v)
				}
			}
		}
		for _, c := range run.Copies {
			s.addFields(c.Result)
		}
	}
	return s
}

func (s secrets) add(column string, v hook.Value) {
	if isSecret(column, v) {
		s[strings.TrimSuffix(v.Text, "…")] = true // a sample's long value is truncated
	}
	s.addFields(v.Text)
}

func (s secrets) addFields(text string) {
	if !strings.ContainsAny(text, `="`) {
		return
	}
	for _, m := range secretField.FindAllStringSubmatch(text, -1) {
		if value := m[1] + strings.ReplaceAll(m[2], "''", "'") + m[3]; !countOrFlag.MatchString(value) {
			s[value] = true
		}
	}
}

func (s secrets) addStatement(st *record.Statement) {
	// operand returns the value of a literal or a parameter.
	operand := func(text string) hook.Value {
		if n, err := strconv.Atoi(text[1:]); text[0] == '$' && err == nil && n >= 1 && n <= len(st.Args) {
			return st.Args[n-1]
		}
		return hook.Value{Text: strings.ReplaceAll(strings.TrimSuffix(text[1:], "'"), "''", "'"), Null: text[0] != '\''}
	}
	s.addFields(st.SQL)
	for _, arg := range st.Args {
		s.addFields(arg.Text)
	}
	for _, m := range secretParameter.FindAllStringSubmatch(st.SQL, -1) {
		s.add("secret", operand(m[1]))
	}
	if m := insertLists.FindStringSubmatch(st.SQL); m != nil {
		columns, column, depth := strings.Split(m[1], ","), 0, 0
		for _, token := range listToken.FindAllString(m[2], -1) {
			switch {
			case token == "(":
				depth++
			case token == ")":
				depth--
			case depth == 0:
				column = 0
			case token == "," && depth == 1:
				column++
			case column < len(columns):
				s.add(strings.Trim(columns[column], "\" \t\r\n"), operand(token))
			}
		}
	}
	for _, values := range st.Sample.Rows {
		for i, v := range values[:min(len(values), len(st.Sample.Columns))] {
			s.add(st.Sample.Columns[i], v)
		}
	}
}

// minUnquotedLength is the length from which a secret is replaced wherever it occurs. A shorter one,
// such as "test", could be part of any word, and is replaced only in quotes or after "=".
const minUnquotedLength = 8

// hide replaces the secrets in a text.
func (s secrets) hide(text string) string {
	var found []string
	for value := range s {
		if strings.Contains(text, value) || strings.Contains(text, strings.ReplaceAll(value, "'", "''")) {
			found = append(found, value, strings.ReplaceAll(value, "'", "''"))
		}
	}
	// One secret may contain another.
	slices.SortFunc(found, func(a, b string) int { return cmp.Or(len(b)-len(a), strings.Compare(a, b)) })
	for _, value := range slices.Compact(found) {
		if len(value) >= minUnquotedLength {
			text = strings.ReplaceAll(text, value, hidden)
		} else {
			text = regexp.MustCompile(`(['"=])`+regexp.QuoteMeta(strings.ToValidUTF8(value, ""))+`(['"&\s]|$)`).ReplaceAllString(text, "${1}"+hidden+"${2}")
		}
	}
	return secretValue.ReplaceAllString(text, hidden)
}
