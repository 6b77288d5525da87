// Package repeater is a driver with a defect, which the tests of checkers must find. It stands apart
// from package drivertest, so that such a test needn't link the simulator.
//
// Open repeater.go.
package repeater
