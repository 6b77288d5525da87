// Package tutorial compiles and runs the code of docs/tutorials/explore.md. It has only tests.
//
// orders_test.go has the page's code. page_test.go runs the failing test in a separate
// process, and compares its output with the page.
package tutorial
