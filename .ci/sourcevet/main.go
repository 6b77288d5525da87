// Command sourcevet runs the analyzers of go vet on packages and their tests. It type-checks their
// imports from source, whereas go vet compiles them, which for another platform takes minutes.
package main

import (
	"golang.org/x/tools/go/analysis/multichecker"
	"golang.org/x/tools/go/analysis/suite/vet"
)

func main() { multichecker.Main(vet.Suite...) }
