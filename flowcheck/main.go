// Command flowcheck is an analyzer for go vet. It finds the mistakes in the functions of flows that neither the compiler nor a
// single round shows. Run it in the folder of your module:
//
//	go vet -vettool=$(which flowcheck) ./...
//
// To suppress a finding, add the comment //flowcheck:ignore at the end of its line or on the line above. In the comment of a
// function, it applies to the whole function.
package main

import "golang.org/x/tools/go/analysis/singlechecker"

func main() { singlechecker.Main(analyzer) }
