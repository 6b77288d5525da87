package pgerr

import (
	"crypto/tls"
	"errors"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/anywriter/anywriter/internal/connecterr"
)

// Text returns an error's text. For a connection that couldn't be opened it has only
// the reasons, each once and the most likely cause first: pgx repeats user, database and
// address for every attempt.
func Text(err error) string {
	text := err.Error()
	connect, ok := errors.AsType[*pgconn.ConnectError](err)
	if !ok {
		return text
	}
	attempts := connecterr.Attempts(connect)
	stillPostponed := errors.Is(attempts[len(attempts)-1], ErrPostponed)
	var reasons []string
	failedDials := map[string]bool{}
	for _, attempt := range connecterr.Causes(connect) {
		if errors.Is(attempt, ErrPostponed) && !stillPostponed {
			continue
		}
		// With sslmode=prefer pgx dials an address twice. The second error only follows from the first.
		if address, _, isDial := strings.Cut(attempt.Error(), "dial error: "); isDial {
			if failedDials[address] {
				continue
			}
			failedDials[address] = true
		}
		// pgx names its hook, and has no cause for a protocol that is too old.
		reason := strings.TrimSuffix(strings.TrimPrefix(reasonOf(attempt), "ValidateConnect failed: "), ": %!w(<nil>)")
		if !slices.Contains(reasons, reason) {
			reasons = append(reasons, reason)
		}
	}
	return strings.Replace(text, connect.Error(), strings.Join(reasons, "; "), 1)
}

// ErrPostponed ends a login that has to wait for another one. Text leaves it out if that follows.
var ErrPostponed = errors.New("another server of the name has to answer first")

// reasonOf returns why an attempt has failed: the server's error, or else pgx's reason
// without the address.
func reasonOf(attempt error) string {
	if unanswered, ok := errors.AsType[*UnansweredError](attempt); ok {
		return unanswered.Error()
	}
	if pgErr, ok := errors.AsType[*pgconn.PgError](attempt); ok {
		return pgErr.Error()
	}
	if untrusted, ok := errors.AsType[*tls.CertificateVerificationError](attempt); ok { // its own text names the failed write
		return untrusted.Error()
	}
	if reason := errors.Unwrap(attempt); reason != nil && strings.HasSuffix(attempt.Error(), "): "+reason.Error()) {
		return reason.Error()
	}
	return attempt.Error()
}

// Short returns err for the inside of another text: that of Text, without the prefix.
func Short(err error) error { return short{err} }

type short struct{ error }

// Error returns the text.
func (s short) Error() string { return strings.ReplaceAll(Text(s.error), Prefix, "") }

// Unwrap returns the error.
func (s short) Unwrap() error { return s.error }
