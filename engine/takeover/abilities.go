package takeover

import (
	"context"
	"fmt"

	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/uid"
)

// CodeTooOld is the SQLSTATE with which a takeover fails if the engine's level of abilities is below the one in use.
const CodeTooOld = "HD003"

// AbilitiesInUse returns the level of abilities below which the database lets no engine lead.
func (r *Reader) AbilitiesInUse(ctx context.Context) (uint64, error) {
	level, err := r.queries.AbilitiesInUse(ctx)
	if err != nil {
		return 0, fmt.Errorf("read the cluster's feature level: %w", err)
	}
	return uint64(level), nil
}

// RaiseAbilities makes the database refuse leaders below level. It changes nothing if another cluster owns the
// database, or if a leader has taken over since epoch. If epoch is 0, it is not checked.
func (r *Reader) RaiseAbilities(ctx context.Context, cluster uid.Workflow, epoch, level uint64) error {
	err := r.queries.RaiseAbilities(ctx, db.RaiseAbilitiesParams{Cluster: cluster, Epoch: int64(epoch), Level: int64(level)})
	if err != nil {
		return fmt.Errorf("raise the cluster's feature level to %d: %w", level, err)
	}
	return nil
}
