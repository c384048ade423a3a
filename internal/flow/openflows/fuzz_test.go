package openflows

import (
	"testing"

	"google.golang.org/protobuf/proto"
)

func FuzzFileRoundTrip(f *testing.F) {
	const line = `{"id":"a/1","job":{"kind":"flow:order"},"state":{"calls":[{"name":"pay"}]}}`
	f.Add([]byte(line + "\n\uFEFF[" + line + "]"))
	f.Add([]byte("\xff\xfe[\x00]\x00"))
	f.Fuzz(func(t *testing.T, file []byte) {
		flows, err := Parse(file)
		if (err == nil) == (len(flows) == 0) {
			t.Fatalf("%d flows, and the error %v", len(flows), err)
		}
		for _, open := range flows {
			written, err := Line(open)
			if err != nil {
				t.Fatal(err)
			}
			if again, err := Parse(written); err != nil || !proto.Equal(again[0], open) {
				t.Errorf("%s is read back as %v, %v", written, again, err)
			}
		}
	})
}
