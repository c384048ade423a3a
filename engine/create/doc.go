// Package create (internal to the engine, not API) makes the rows of new workflows, batches
// and jobs out of what was submitted, and inserts them. Everything that creates a job goes
// through it: a submission, a stream, an append, what a job returns. It checks what only
// the store knows; whether the graph is sound is for package dag to say.
package create
