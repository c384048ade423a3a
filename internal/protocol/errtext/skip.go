package errtext

// SkippedManually is the reason of a job that a dismissal has skipped.
const SkippedManually = "skipped manually after it had failed or was cancelled"
