package docs

import (
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/heddle-io/heddle/internal/test/enginetest"
	"github.com/heddle-io/heddle/internal/test/rounds"
	"github.com/heddle-io/heddle/internal/test/tutorial"
)

func TestTutorials(t *testing.T) {
	rounds.Usual(t)
	exports(t, "../cmd/heddle") // so that "go test" notices a change of the program
	bin := t.TempDir()
	if out, err := exec.CommandContext(t.Context(), "go", "build", "-ldflags=-s", "-o", bin, "../cmd/heddle").CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}

	t.Run("Go", func(t *testing.T) {
		t.Parallel()
		checkout, err := filepath.Abs("..")
		if err != nil {
			t.Fatal(err)
		}
		reader := tutorial.NewReader(t, bin, t.TempDir())
		reader.Setenv("DATABASE_URL=" + enginetest.Database(t))
		// The reader's module gets the SDK from this checkout, and knows the checksums of what that needs.
		reader.Setenv("CHECKOUT="+checkout, "GOWORK=off")
		reader.Replace("go mod init shop", `go mod init shop && go mod edit -replace "github.com/heddle-io/heddle=$CHECKOUT" && cp "$CHECKOUT/go.sum" .`)
		reader.Follow(read(t, "tutorial.md"))
	})
}
