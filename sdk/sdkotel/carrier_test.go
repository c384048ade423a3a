package sdkotel

import (
	"strings"
	"testing"

	"go.opentelemetry.io/otel/trace"
)

func TestTraceIsPassedOnHoweverItsHeadersAreSpelled(t *testing.T) {
	want := map[string]string{
		"Traceparent": "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01", "Tracestate": "shop=7", "Baggage": "customer=4711",
	}
	for _, spell := range []func(string) string{strings.Clone, strings.ToLower, strings.ToUpper} {
		headers := map[string]string{}
		for name, value := range want {
			headers[spell(name)] = value
		}
		ctx := carrier{}.Extract(t.Context(), headers)
		if !trace.SpanContextFromContext(ctx).IsValid() {
			t.Errorf("no span in %v", headers)
		}
		passedOn := map[string]string{}
		carrier{}.Inject(ctx, passedOn)
		for name, value := range want {
			if got := passedOn[strings.ToLower(name)]; got != value {
				t.Errorf("%s is passed on as %q, want %q", spell(name), got, value)
			}
		}
	}
}
