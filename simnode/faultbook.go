package simnode

// faultBook is the record of a cluster's faults. The zero value is ready.
type faultBook struct{}
