// Package traffic has the HTTP requests and responses of a recording as values: their routes, what is
// compared of them, the errors that they report inside status 200, and the secrets in them.
//
// It is pure. Package recorder does the I/O. Open exchange.go first.
//
// The errors of GraphQL and JSON-RPC are known, also in a batch. Other forms, such as error pages and redirects,
// are learned from runs in which all statements fail. For a request that was refused, those runs are compared with
// the successes of the same route.
//
// # Secrets
//
// Everything below a name that suggests a secret is hidden. An ordinary word of a cookie's sentence, as in a flash
// message, isn't hidden elsewhere, and a token of up to 20 letters may count as such a word. A word that may be a
// token, as in "password: settings", is hidden in routes too. Nor is a path of plain words hidden, as in
// return_to=/checkout, but a segment that may be a token is: /reset/a8f3k2j9x becomes /reset/(hidden), also if the
// cookie has a whole URL. cookiepath.go has the limits of that rule. Reports show a request's query and body only
// where the service repeats them, or where a fresh value stands.
package traffic
