// Package virtualtime runs tests in a bubble of testing/synctest so that the race detector
// survives it. Only tests may import it.
package virtualtime
