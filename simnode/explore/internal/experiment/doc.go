// Package experiment chooses what to try with the requests of a recording: each request alone, twice at
// once and again after a failure, and pairs of requests that touch the same rows. If a request's second copy
// can't write, fresh.go makes copies with a fresh value.
//
// It is pure, and makes no run. Open choose.go first. token.go names an experiment for a replay.
//
// Requests with the same route, status and statements have one shape, and only the first is explored under faults.
// Each two shapes on the same rows get one pair, from a state in which each of the two would write. A handler that
// saves a whole row has one shape, and loses an update only if two requests set different fields. So such requests
// get up to 100 further pairs (fieldpairs.go).
//
// # Fresh copies
//
// Two equal copies of a request with a unique reference never both write. The clean run of Twice shows that, and
// also which of the request's values were stored as keys, so other requests cost no further run. A fresh copy is
// made if both of these hold:
//
//   - The request's second copy is refused, or writes nothing but logs and refreshed times.
//   - The first copy has stored one of the request's values in a column that is part of a unique index, or that it
//     has looked up by that value.
//
// The first choice changes the value that the fewest statements select rows by, because the account or the coupon
// must stay the same for the two copies to meet. The fresh value keeps its form: ref-1 becomes ref-2, a UUID
// becomes another UUID, and ann@acme.com becomes ano@example.com. It depends on no chance, so a token needn't
// contain it. A finding's text has the fresh value, unless that would give away a secret. Its ID never has it.
//
// The sweep takes a copy that writes when it runs second. If there is none, a later pass tries the keys of logs.
// They come last, because a log's request ID mustn't displace a reference that is stored elsewhere. If none of
// those copies writes either, the pass takes one that writes first and then blocks the recorded request, as when
// both withdraw 60 of 100 or want the last seat. The same key may block it too, so that race removes the route's
// note only by a finding. The serial orders judge each race as for any pair.
//
// These limits remain:
//
//   - A route without any key gets no note, such as a PUT that stores the same values again.
//   - Only the request that stands for those with the same statements and fields gets a fresh copy. Its first 1,000
//     values are looked at, and up to 6 are changed one at a time and up to 100 together.
//   - A fresh copy exceeds a limit only if the test's request leaves no room for a second one. It has the same
//     login and path, so a limit by count stays silent if the user comes from a token, or if the copy finds another
//     row to book. If such a route only inserts or deletes, there is no note.
package experiment
