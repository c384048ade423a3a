package inbox

import (
	"log"
	"strings"
	"testing"
	"time"

	"github.com/heddle-io/heddle/internal/payload/keyfile"
	heddle "github.com/heddle-io/heddle/sdk"
	"github.com/heddle-io/heddle/sdk/sdkcodec"
)

func TestASubmissionThatBypassesTheCodecsIsLoggedOnce(t *testing.T) {
	var logged strings.Builder
	defer log.SetOutput(log.Writer())
	log.SetOutput(&logged)
	wantWarnings := func(client *heddle.Client, want int) {
		t.Helper()
		_, err := encode(t.Context(), client, heddle.NewKind[string, heddle.None]("note").Job("secret"))
		if got := strings.Count(logged.String(), "stored unencrypted"); err != nil || got != want {
			t.Fatalf("%d warnings, want %d: %v", got, want, err)
		}
	}
	wantWarnings(nil, 0)

	encryption, err := sdkcodec.NewEncryption(keyfile.New(time.Now()).Text())
	if err != nil {
		t.Fatal(err)
	}
	client, err := heddle.NewClient(heddle.ClientConfig{Addrs: []string{"http://never-called.invalid"}, Codecs: []heddle.Codec{encryption}})
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	wantWarnings(client, 0)
	wantWarnings(nil, 1)
	wantWarnings(nil, 1)
}
