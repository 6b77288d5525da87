package explain

import (
	"cmp"
	"encoding/json"
	"html"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/anywriter/anywriter/internal/simsupport/secret"
	"github.com/anywriter/anywriter/simnode/explore/internal/record"
	"github.com/anywriter/anywriter/simnode/hook"
)

var (
	// namedValue matches a name and its value in JSON, in an SQL literal or in a form.
	namedValue     = regexp.MustCompile(`"([\w-]+)"\s*:\s*"((?:[^"\\]|\\.)*)|(\w+)"?\s*=\s*'((?:[^']|'')*)|(?:^|[?&])([\w-]+)=([^&\s'"]+)`)
	namedParameter = regexp.MustCompile(`(?i)(\w+)"?(?:\s*(?:=|<>|!=)|\s+in)\s*(?:\w*\s*\()?(\$\d+)`)
	insertLists    = regexp.MustCompile(`(?is)\binsert\s+into\s[^(]+\(([^)]*)\)\s*values\s*(.*)`)
	plainWord      = regexp.MustCompile(`^\pL+$`)
	quotedText     = regexp.MustCompile(`'[^']*'`)
	listToken      = regexp.MustCompile(`'(?:[^']|'')*'|\$\d+|[(),]|\w+`)
)

func isSecret(column string, v hook.Value) bool {
	return !v.Null && !secret.IsHarmless(v.Text) && secret.IsName(column[strings.LastIndexByte(column, '.')+1:])
}

// secrets is the set of values that a report must not show. A password that is hidden in free text too,
// however short it is, has a second entry that begins with inFreeText.
type secrets map[string]bool

// inFreeText is in no value of PostgreSQL or of a compared body.
const inFreeText = "\x00"

// secretsOf collects the secrets that runs have read, sent or written. A run may be nil.
func secretsOf(runs ...*record.Run) secrets {
	s := secrets{}
	for _, run := range runs {
		if run == nil {
			continue
		}
		if run.Secrets != nil {
			s.addCredentials(run)
		}
		s.addPasswords(run)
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
			s.addFields(c.Error)
		}
	}
	return s
}

// addCredentials adds Run.Secrets, and each random word in the values of a run.
func (s secrets) addCredentials(run *record.Run) {
	texts := []string{run.ServiceCrash, run.Outage, run.Broken}
	addValues := func(values []hook.Value) {
		for _, v := range values {
			texts = append(texts, v.Text)
		}
	}
	for i := range run.Statements {
		st := &run.Statements[i]
		addValues(slices.Concat(st.Args, slices.Concat(st.Sample.Rows...)))
		texts = append(texts, quotedText.FindAllString(st.SQL, -1)...)
	}
	for _, commit := range run.Commits {
		for _, row := range commit.Rows {
			addValues(row.Values)
		}
	}
	for _, c := range run.Copies {
		texts = append(texts, c.Result, c.Error)
	}
	for _, value := range append(secret.RandomWords(strings.Join(texts, " ")), run.Secrets...) {
		if len(value) > 1 && value != "true" && value != "false" {
			s[value] = true
		}
		if strings.ContainsAny(value, `"\<>&`) { // a response may repeat it in JSON, with or without escapes for HTML
			escaped, _ := json.Marshal(value) // a string always encodes
			s[string(escaped[1:len(escaped)-1])], s[quoteEscaper.Replace(value)] = true, true
		}
		if strings.ContainsAny(value, `"'<>&`) {
			s[html.EscapeString(value)], s[markupEscaper.Replace(value)] = true, true
		}
	}
}

// addPasswords adds Run.Passwords.
func (s secrets) addPasswords(run *record.Run) {
	for _, password := range run.Passwords {
		// To hide "admin" where it is a column would give it away, and spoil the statement.
		isName := slices.ContainsFunc(run.Statements, func(st record.Statement) bool {
			return strings.Contains(st.SQL, password) && strings.Contains(quotedText.ReplaceAllString(st.SQL, ""), password)
		})
		free, seen := s[inFreeText+password]
		s[inFreeText+password] = !isName && (free || !seen)
		if escaped := url.QueryEscape(password); escaped != password {
			s[escaped] = true
		}
	}
}

var (
	quoteEscaper  = strings.NewReplacer(`"`, `\"`, `\`, `\\`)
	markupEscaper = strings.NewReplacer("&", "&amp;", "<", "&lt;", ">", "&gt;", `"`, "&quot;")
)

// Hider replaces the secrets of a recording in texts that belong to no run. It is safe for concurrent use.
type Hider struct {
	secrets secrets
	// names has the words that look random and aren't.
	names map[string]bool
}

// NewHider returns a Hider for the Secrets and Passwords of a run. names are those of operations, such as
// createOAuth2Client.
func NewHider(run *record.Run, names []string) *Hider {
	h := &Hider{secrets: secretsOf(run), names: map[string]bool{}}
	for _, word := range secret.RandomWords(strings.Join(names, " ")) {
		h.names[word] = true
	}
	return h
}

// Hide replaces the secrets and the random words in a text.
func (h *Hider) Hide(text string) string {
	random := secrets{}
	for _, word := range secret.RandomWords(text) {
		random[word] = !h.names[word]
	}
	return hide(text, h.secrets, random)
}

// Hide replaces the secrets of some runs in a text. It must see the text before that is quoted or shortened.
func Hide(text string, runs ...*record.Run) string { return secretsOf(runs...).hide(text) }

func (s secrets) add(column string, v hook.Value) {
	if isSecret(column, v) {
		s[strings.TrimSuffix(v.Text, "…")] = true // a sample's long value is truncated
		s.addNested(`"secret":` + v.Text)
	}
	s.addFields(v.Text)
}

func (s secrets) addFields(text string) {
	if !strings.ContainsAny(text, `="`) {
		return
	}
	for _, m := range namedValue.FindAllStringSubmatch(text, -1) {
		// Only one of the three pairs of groups has matched. A value may hold more names.
		s.add(m[1]+m[3]+m[5], hook.Value{Text: m[2] + strings.ReplaceAll(m[4], "''", "'") + m[6]})
	}
	s.addNested(text)
}

// addNested adds the values in the JSON objects and arrays that are named like secrets.
func (s secrets) addNested(text string) {
	for _, span := range secret.InNestedJSON(text, secret.IsName) {
		s.add(span.Name, hook.Value{Text: text[span.From:span.To]})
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
	for _, m := range namedParameter.FindAllStringSubmatch(st.SQL, -1) {
		s.add(m[1], operand(m[2]))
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

// hide replaces the secrets in a text.
func (s secrets) hide(text string) string { return hide(text, s) }

// hide replaces a long secret wherever it occurs. A short word, such as "test", could be part of any word,
// and is replaced only where a report shows it as a value: not as the first of several words in quotes.
func hide(text string, sets ...secrets) string {
	var found []string
	inContext := secret.Known{} // has what counts by the text around it
	for _, s := range sets {
		if s[text] {
			return secret.Hidden
		}
		for value, isSecret := range s {
			password, isPassword := strings.CutPrefix(value, inFreeText)
			switch {
			case !isSecret:
			case isPassword:
				inContext[password] = secret.PasswordName
			case secret.IsSegment(value):
				inContext[value] = "segment"
			case strings.Contains(text, value) || strings.Contains(text, strings.ReplaceAll(value, "'", "''")):
				found = append(found, value, strings.ReplaceAll(value, "'", "''"))
			default:
				found = append(found, shortenedForms(value, text)...)
			}
		}
	}
	// One secret may contain another.
	slices.SortFunc(found, func(a, b string) int { return cmp.Or(len(b)-len(a), strings.Compare(a, b)) })
	for _, value := range slices.Compact(found) {
		switch {
		case len(value) >= secret.MinPartLength && value != "password": // hiding that word in routes and SQL would give it away
			text = strings.ReplaceAll(text, value, secret.Hidden)
		case len(value) > 3 && !plainWord.MatchString(value):
			text = regexp.MustCompile(`(^|\W)`+regexp.QuoteMeta(strings.ToValidUTF8(value, ""))+`(\W|$)`).ReplaceAllString(text, "${1}"+secret.Hidden+"${2}")
		default:
			word := regexp.QuoteMeta(strings.ToValidUTF8(value, ""))
			asValue := regexp.MustCompile(`(['"])` + word + `(['"&<]|$)|([=>]| is | instead of )` + word + `(['"&<\s]|$)`)
			text = asValue.ReplaceAllString(text, "${1}${3}"+secret.Hidden+"${2}${4}")
		}
	}
	return secret.HideFormats(inContext.Hide(text))
}

// minShortenedLength is how much of a secret must be left before an ellipsis to be recognized.
const minShortenedLength = 4

// shortenedForms returns the beginnings of a secret that a text has before an ellipsis, each with that.
func shortenedForms(value, text string) (forms []string) {
	for n := minShortenedLength; n < len(value) && strings.Contains(text, value[:n]); n++ {
		for _, form := range []string{value[:n] + "...", value[:n] + "…"} {
			if strings.Contains(text, form) {
				forms = append(forms, form)
			}
		}
	}
	return forms
}
