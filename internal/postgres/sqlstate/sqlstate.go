// Package sqlstate says what the errors of Postgres mean for the engine: whether
// they pass by themselves, whether the connection is still of use, and what
// somebody can do about them. It is one table, by SQLSTATE, and knows no driver.
package sqlstate

import "strings"

// Kind of an error, by what helps against it.
type Kind uint8

const (
	// Lasting stays until somebody changes something: a right, a setting, an
	// address. To try again does not help.
	Lasting Kind = iota
	// Data is the fault of the values that were written or read, and comes again with them. Class 42 is
	// not of this kind: values travel as parameters, so its errors are about the schema or the rights.
	Data
	// Conflict: another transaction was in the way, or the connection was. The same
	// may succeed at once.
	Conflict
	// Away: the server is down, starts, or has ended the connection.
	Away
	// Full: the server lacks disk space, memory or connections.
	Full
	// ReadOnly: the server takes no writes at the moment, or it is a standby.
	ReadOnly
	// Slow: the statement took longer than it may.
	Slow
	// Refused: the server does not accept the login. Like Lasting, that stays until somebody
	// changes something, but connections that are open still work.
	Refused
)

// Meaning of an error.
type Meaning struct {
	Kind Kind
	// Renew: the fault is the connection's. It has to be closed; the next one may
	// do better.
	Renew bool
	// Cure is what to do about it, "" if the error says that itself. It calls the
	// address of the database --postgres.
	Cure string
}

// Passes reports whether the error may go away without anyone's doing.
func (m Meaning) Passes() bool { return m.Kind != Lasting && m.Kind != Data && m.Kind != Refused }

// Codes on which callers branch.
const (
	ReadOnlyTransaction = "25006"
	ProtocolViolation   = "08P01"
	DiskFull            = "53100"
	IOError             = "58030"
	// ConnectionRejected also stands for the error of a login whose code SaysNothing. A failed login has written nothing,
	// so it is safe to try again.
	ConnectionRejected = "08004"
	// HookFailed is the engine's own: the program could not say how to connect.
	HookFailed = "08H01"
)

// meanings by code, or by class: its first two characters. What is not here is
// Lasting.
var meanings = map[string]Meaning{
	"08":    {Kind: Away},
	"08004": {Kind: Away, Cure: "if Postgres or its pooler has no free connection, lower --max-conns on all nodes; otherwise, check its log"},
	"08H01": {Kind: Away, Cure: "the engine's log has the error that Config.BeforeConnect returned"},
	"08P01": {Cure: "a pooler such as PgBouncer rejects unknown settings in --postgres and, in transaction mode, loses the engine's session settings; " +
		"use the pooler's session mode, or connect to Postgres directly"},

	"21": {Kind: Data}, // cardinality violation, such as one key twice in an upsert
	"22": {Kind: Data}, // data exception
	"23": {Kind: Data}, // integrity constraint violation
	"44": {Kind: Data}, // WITH CHECK OPTION violation
	"54": {Kind: Data}, // program limit exceeded, such as by a value that is too long for an index

	"25006": {Kind: ReadOnly, Renew: true, Cure: "turn off read-only mode in Postgres (default_transaction_read_only), or name the primary in --postgres"},
	"25P02": {Kind: Conflict},
	"25P03": {Kind: Away},
	"25P04": {Kind: Away},
	"26000": {Kind: Conflict, Renew: true},
	"42P05": {Kind: Conflict, Renew: true},

	"28000": {Kind: Refused, Cure: "use another user in --postgres, or allow this one in pg_hba.conf"},
	"28P01": {Kind: Refused, Cure: "correct the user or the password in --postgres, or in the password file"},
	"3D000": {Cure: "create the database first, or name another one in --postgres"},

	"40": {Kind: Conflict},

	"42501": {Cure: `grant the missing privileges to the user in --postgres; the section "Postgres" of OPERATIONS.md has the SQL`},
	"42704": {Cure: "if the message names a parameter, correct or remove it in --postgres"},
	"42883": {Cure: "an SQL function is missing; use PostgreSQL itself, version 15 or later, and check \"engine migrate status\""},
	"42P01": {Cure: "a table is missing; check \"engine migrate status\""},

	"53":    {Kind: Full},
	"53100": {Kind: Full, Cure: "free up disk space on the Postgres server"},
	"53300": {Kind: Full, Cure: "raise the connection limit of Postgres or of the engine's role, or lower --max-conns on all nodes"},

	"55000": {Cure: "change the Postgres state or setting named in this error"},
	"55006": {Kind: Conflict},
	"55P03": {Kind: Conflict},

	"57":    {Kind: Away},
	"57014": {Kind: Slow},
	"57P04": {Cure: "the database was dropped; restore it, or name another one in --postgres"},

	"58":    {Kind: Away},
	"58P01": {Cure: "a Postgres file is missing; check the Postgres log"},
	"72":    {Kind: Conflict},

	"XX001": {Kind: Data, Cure: "Postgres data is corrupted; check the Postgres log"},
	"XX002": {Kind: Data, Cure: "a Postgres index is corrupted; rebuild it with REINDEX"},
}

// SaysNothing reports whether a code gives no reason to think that credentials, rights or settings are wrong. Poolers and
// hosted services refuse connections with such codes, above all with XX000.
func SaysNothing(code string) bool {
	isAboutSettings := strings.HasPrefix(code, "42") || strings.HasPrefix(code, "28") || strings.HasPrefix(code, "0A") || strings.HasPrefix(code, "F0")
	return Of(code) == Meaning{} && !isAboutSettings
}

// Of returns the meaning of a SQLSTATE.
func Of(code string) Meaning {
	if m, ok := meanings[code]; ok {
		return m
	}
	if len(code) == 5 {
		return meanings[code[:2]]
	}
	return Meaning{}
}
