// Package virtualtime lets tests advance the clock of a bubble of testing/synctest, and never wait for
// the real one by mistake. Only tests may import it.
package virtualtime
