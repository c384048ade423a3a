// Package model (internal to the engine, not API) holds the values that the parts of the
// engine hand to each other: what is to be written, and what a write changed. It has no
// behaviour.
package model
