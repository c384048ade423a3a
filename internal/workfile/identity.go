package workfile

// Identity returns the one spelling of all ids that name the same row or person.
func Identity(id string) string { return fold(id) }
