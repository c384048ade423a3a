package readyworker

import (
	"context"
	"errors"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	heddle "github.com/heddle-io/heddle/sdk"
)

func TestTheLimitCheckOutlastsAnOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		limits := []*heddlev1.Limit{{Match: "db", Running: 1}}
		outageEnd := time.Now().Add(3 * time.Minute)
		engine := connect.UnaryInterceptorFunc(func(connect.UnaryFunc) connect.UnaryFunc {
			return func(context.Context, connect.AnyRequest) (connect.AnyResponse, error) {
				if time.Now().Before(outageEnd) {
					return nil, connect.NewWireError(connect.CodeUnavailable, errors.New("postgres cannot be reached"))
				}
				return connect.NewResponse(&heddlev1.LimitServiceListResponse{Limits: limits}), nil
			}
		})
		client, err := heddle.NewClient(heddle.ClientConfig{
			Addrs: []string{"http://engine.invalid"}, Interceptors: []connect.Interceptor{engine}, Logger: slog.New(slog.DiscardHandler),
		})
		if err != nil {
			t.Fatal(err)
		}
		runner := fileRunner{client: client}
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if err := runner.checkLimits(ctx, limits); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("with a timeout during the outage: %v", err)
		}
		if err := runner.checkLimits(t.Context(), limits); err != nil {
			t.Error(err)
		}
	})
}
