package engine

import (
	"os"
	"testing"

	"go.uber.org/goleak"

	"github.com/heddle-io/heddle/internal/test/pgtest"
)

func TestMain(m *testing.M) {
	code := pgtest.Main(m)
	if code == 0 {
		if err := goleak.Find(); err != nil {
			println(err.Error())
			code = 1
		}
	}
	os.Exit(code)
}
