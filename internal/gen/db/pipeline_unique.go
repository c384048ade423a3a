package db

// The SQL text of what follows the end, or another life, of runs with unique keys.
const (
	LockKeysSQL      = lockKeys
	PassKeysSQL      = passKeys
	FreeKeysSQL      = freeKeys
	KeepKeysSQL      = keepKeys
	TakeKeysAgainSQL = takeKeysAgain
)
