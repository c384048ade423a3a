// Package ids (internal to the engine, not API) finds workflows by the beginning of their
// ids, since people do not type 36 characters. An id begins with its time, so the beginning
// is a range of the primary keys. The end of an id, which the admin page shows, is searched for among recent work.
package ids

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"strings"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/pg"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/uid"
)

// fewest digits that may be looked for: four are the weeks around a time.
const fewest = 4

const (
	// endingBytes is how much of the end of an id the admin page shows.
	endingBytes = 4
	// endingsRead is how many rows of each index are searched for an ending.
	endingsRead = 100_000
)

// Finder finds ids over the connections for people.
type Finder struct{ db *db.Queries }

func New(server *pg.Server) Finder { return Finder{db.New(server.Read)} }

// Find returns the ids of workflows and of jobs submitted alone that begin with some hexadecimal
// digits, with or without hyphens. If none begins with eight digits, it returns recent ids that end with them.
// The newest come first.
func (f Finder) Find(ctx context.Context, digits string, limit int) ([]uid.Workflow, error) {
	found, err := f.findByBeginning(ctx, digits, limit)
	ending, notHex := hex.DecodeString(digits)
	// No id begins with ffffffff, which is an error, but one may end with it.
	if len(found) > 0 || err != nil && !errors.Is(err, model.ErrInvalid) || notHex != nil || len(ending) != endingBytes {
		return found, err
	}
	found, err = f.db.FindIDsByEnd(ctx, db.FindIDsByEndParams{Ending: ending, MaxRead: endingsRead, MaxIds: int32(limit)})
	if err != nil {
		return nil, fmt.Errorf("find ids that end with %s: %w", digits, err)
	}
	return found, nil
}

func (f Finder) findByBeginning(ctx context.Context, prefix string, limit int) ([]uid.Workflow, error) {
	first, before, err := between(prefix)
	if err != nil {
		return nil, err
	}
	found, err := f.db.FindIDs(ctx, db.FindIDsParams{First: first, Before: before, MaxIds: int32(limit)})
	if err != nil {
		return nil, fmt.Errorf("find ids that begin with %s: %w", prefix, err)
	}
	return found, nil
}

// between returns the first id that begins so, and the first one after them.
func between(prefix string) (first, before uid.Workflow, err error) {
	digits := strings.ReplaceAll(prefix, "-", "")
	padded := digits + strings.Repeat("0", max(2*len(first)-len(digits), 0))
	if _, err := hex.Decode(first[:], []byte(padded[:2*len(first)])); err != nil || len(digits) < fewest || len(digits) > 2*len(first) {
		return first, before, tables.Invalid("%.40q is not an ID prefix, which has %d to %d hexadecimal digits", prefix, fewest, 2*len(first))
	}
	before = first
	step := byte(1) << (len(digits) % 2 * 4) // of the last digit
	for i := (len(digits) - 1) / 2; i >= 0; i-- {
		before[i] += step
		if before[i] >= step {
			return first, before, nil
		}
		step = 1
	}
	return first, before, tables.Invalid("no id begins with %s", prefix)
}
