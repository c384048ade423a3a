package oracle

import (
	"os"
	"testing"

	"github.com/heddle-io/heddle/internal/test/pgtest"
)

func TestMain(m *testing.M) { os.Exit(pgtest.Main(m)) }
