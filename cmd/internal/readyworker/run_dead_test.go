package readyworker

import "testing"

func TestOnlyAnAddressThatDoesNotExistIsDead(t *testing.T) {
	for reply, isDead := range map[string]bool{
		"550 5.1.1 Recipient address rejected": true,
		"550 No such user here":                true,
		"550 Mailbox full":                     false,
		"550 relay not permitted":              false,
		"550 Too many requests":                false,
		"552 5.2.2 over quota":                 false,
	} {
		if got := saysNoSuchAddress("recipient ada@example.com: " + reply); got != isDead {
			t.Errorf("%q: dead is %t, want %t", reply, got, isDead)
		}
	}
}
