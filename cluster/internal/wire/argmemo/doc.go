// Package argmemo encodes the arguments of a statement so that every attempt sends the first value.
// pgx encodes a Valuer or a Marshaler by calling its method, which may read a stream or change its
// receiver. So the package calls that method once, keeps its answer, and has pgx encode the answer.
// A retry sends the same bytes, or encodes the answer anew if the parameter's type has changed.
// If the package can't tell which method pgx would call, it keeps only the bytes, which fit one type.
//
// An argument that runs no code of the application is encoded again, and nothing is kept for it.
// The package never changes an argument or a connection's types. Open encoder.go, then answer.go.
// valuers.go has the short way for the usual first attempt.
package argmemo
