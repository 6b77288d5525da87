// Package tutorial compiles and runs the code of docs/tutorial.md. It has only tests.
//
// orders_test.go has the page's code. page_test.go runs the red test in a process of its
// own, and holds the page to what that prints.
package tutorial
