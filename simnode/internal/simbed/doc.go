// Package simbed starts clusters and runs statements on them, for the tests of package simnode
// and of its wings. Only tests import it.
package simbed
