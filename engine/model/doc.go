// Package model (internal to the engine, not API) defines the values that the parts of the engine pass to each other:
// what is to be written, and what a write has changed. It does no I/O.
//
// Many types come in pairs of a request and its result, such as Submission and Submitted, or Report and Reported.
package model
