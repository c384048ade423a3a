package payload

import (
	"bytes"
	"encoding/json"
	"errors"
	"testing"
)

// addStoredForms adds plain payloads, encoded ones, and some that only look encoded.
func addStoredForms(f *testing.F) {
	for _, stored := range []string{
		``, `{"to":"ada"}`, "\xff\x00", `["heddle_codec","word"]`, `["heddle_codec",1`, `["heddle_codec",0,"why"]`, `["heddle_codec",2,[],"eA=="]`,
		`["heddle_codec",1,["a","b"],"eGFi"]`, `["heddle_codec",1,["b","a"],"eGFi"]`, `["heddle_codec",1,[],"eA=="]`, `["heddle_codec",1,["a"],"YQ=="]`,
		`["heddle_codec",1,["aes-gcm"],"eA=="]`, `["heddle_codec",1,null,null]`, `["heddle_codec",1,["\ud800<"],[120]]`,
	} {
		f.Add([]byte(stored))
	}
}

// Any value comes back as it was, also one that looks like a stored form.
func FuzzEncode(f *testing.F) {
	addStoredForms(f)
	f.Fuzz(func(t *testing.T, value []byte) {
		for _, chain := range []Chain{{suffix("idle")}, {suffix("a"), suffix("idle"), suffix("b")}} {
			stored, err := chain.Encode(t.Context(), bytes.Clone(value))
			if err != nil || !bytes.Equal(stored, value) && !(IsEncoded(stored) && json.Valid(stored)) {
				t.Fatalf("%v stores %q: %v", chain, stored, err)
			}
			if got, err := chain.Decode(t.Context(), stored); err != nil || !bytes.Equal(got, value) {
				t.Fatalf("%v stores %q, and reads %q: %v", chain, stored, got, err)
			}
		}
	})
}

// A plain payload stays as it is. Any other decodes to a value or fails with ErrCodec, which a stand-in keeps for whoever uses it.
func FuzzDecode(f *testing.F) {
	addStoredForms(f)
	chain := Chain{suffix("a"), suffix("b")}
	f.Fuzz(func(t *testing.T, stored []byte) {
		value, err := chain.Decode(t.Context(), stored)
		standIn, standInErr := chain.DecodeOrStandIn(t.Context(), stored)
		switch {
		case standInErr != nil:
			t.Fatal(standInErr)
		case !IsEncoded(stored):
			if err != nil || !bytes.Equal(value, stored) || CheckDecoded(value) != nil {
				t.Fatalf("a plain payload is read as %q: %v", value, err)
			}
		case err == nil:
			if len(value) == 0 || !json.Valid(stored) || !bytes.Equal(standIn, value) {
				t.Fatalf("it is read as %q, and with stand-ins as %q", value, standIn)
			}
		default:
			later := CheckDecoded(standIn)
			if value != nil || !errors.Is(err, ErrCodec) || !errors.Is(later, ErrCodec) || later.Error() != err.Error() {
				t.Fatalf("it is read as %q with the error %v, and its stand-in says %v", value, err, later)
			}
		}
	})
}
