package api

// Masked is maskedCopy, for the tests that see the API from outside.
var Masked = maskedCopy
