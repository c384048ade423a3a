package series

import "testing"

// If this test fails, everybody whom a series has written to would get it again. The package workfile pins the spellings of ids.
func TestKeysNeverChange(t *testing.T) {
	key := Key("welcome", Row("welcome", "ada@example.com"))
	if want := "heddle-row-280d44ab1e9f79b5-5ad2dd55d0272a94e3e18f20"; key != want || !IsKey(key) {
		t.Errorf("the key is %s, want %s", key, want)
	}
}
