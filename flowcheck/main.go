// Command flowcheck is an analyzer for go vet. It finds the mistakes in the functions of flows that neither the compiler nor a
// single round shows. Run it in the folder of your module:
//
//	go vet -vettool=$(which flowcheck) ./...
//
// A comment that begins with //flowcheck:ignore silences it: for its own line, for the next line if it stands alone, or for a
// whole function if it is in that function's comment.
package main

import "golang.org/x/tools/go/analysis/singlechecker"

func main() { singlechecker.Main(analyzer) }
