package manual

import (
	"slices"
	"strings"
	"testing"
)

func TestTheCodecOfTheManualWorks(t *testing.T) {
	t.Parallel()
	test := complete(t, "codecs_test.go", 9, `func TestGzip(t *testing.T) {
		e := sdktest.New(t)
		e.UseCodecs(Gzip{})
		echo := heddle.NewKind[[]byte, []byte]("echo")
		echo.Handle(e, func(_ context.Context, value []byte) ([]byte, error) { return value, nil })
		run := e.Submit(echo.Job(make([]byte, 2<<20))) // only compression brings this under the limit
		e.Drain()
		if got := sdktest.Result(run, echo, ""); len(got) != 2<<20 {
			t.Errorf("%d bytes", len(got))
		}
	}`)
	declarations := slices.DeleteFunc(blocks(t, "codecs.md"), func(block string) bool { return !strings.Contains(block, "type Gzip") })
	runTests(t, append(declarations, test))
}
