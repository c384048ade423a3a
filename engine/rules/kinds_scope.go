package rules

import (
	"bytes"
	"cmp"
	"context"
	"fmt"

	"google.golang.org/protobuf/proto"

	"github.com/heddle-io/heddle/engine/access"
	"github.com/heddle-io/heddle/engine/api/wire"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// checkKindInScope refuses a caller with a scope that wants to change the defaults of a kind, unless the kind is its own.
// Defaults apply to the jobs of all callers. So the stored ones must name a queue in the scope, and no other queue may have
// jobs of the kind. wanted has the encoded new defaults, or is nil for a delete.
func checkKindInScope(ctx context.Context, q *db.Queries, kind string, wanted []byte) error {
	caller := access.From(ctx)
	if caller.Scope.IsZero() {
		return nil
	}
	denied := fmt.Errorf("%w: %s is limited to %s, and the kind %q is also used outside that scope; choose another name for the kind, or use a token with a wider scope",
		model.ErrDenied, caller.Name, caller.Scope, kind)
	stored, err := q.LockKind(ctx, kind)
	if err != nil {
		return err
	}
	for _, encoded := range stored {
		var defaults heddlev1.KindDefaults
		if err := proto.Unmarshal(encoded, &defaults); err != nil {
			return err
		}
		if !caller.Scope.HasQueue(cmp.Or(defaults.GetQueue(), wire.DefaultQueue)) {
			return denied
		}
		if bytes.Equal(encoded, wanted) { // a program puts its defaults at each start
			return nil
		}
	}
	routes, err := q.ListRoutes(ctx)
	for _, route := range routes {
		if route.Kind == kind && !caller.Scope.HasQueue(route.Queue) {
			return denied
		}
	}
	return err
}
