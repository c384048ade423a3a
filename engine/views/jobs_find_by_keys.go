package views

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/heddle-io/heddle/engine/views/paging"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/uid"
)

// maxKeysPerRead is the largest number of rows that one statement reads by their keys.
const maxKeysPerRead = 2_000

// findAmong fills a page from a list of candidates. keysBelow returns the next n of their keys
// below from, newest first.
func (v *Views) findAmong(ctx context.Context, f *jobFilter, at paging.Key, size int, keysBelow func(from paging.Key, n int) []paging.Key) (*foundJobs, error) {
	found := &foundJobs{}
	for chunkSize := max(size, paging.DefaultSize); ; chunkSize = min(2*chunkSize, maxKeysPerRead) {
		keys := keysBelow(at, chunkSize)
		if len(keys) == 0 {
			return found, nil
		}
		rows, err := f.readAndPrefilter(ctx, v.readDB, keys)
		if err != nil {
			return nil, err
		}
		for i, k := range keys {
			at = k
			if row := rows[k]; row != nil && f.matches(v, row) {
				found.rows = append(found.rows, *row)
			}
			if len(found.rows) == size && i < len(keys)-1 {
				break
			}
		}
		if len(found.rows) >= size || !time.Now().Before(f.deadline) {
			if len(keysBelow(at, 1)) > 0 {
				found.token = paging.Token(at)
				found.searchedBackTo = uid.Time(at.ID)
			}
			return found, nil
		}
	}
}

// keyChunk has the keys of the jobs that may match in one chunk of a search, newest first.
type keyChunk struct {
	keys   []paging.Key
	end    paging.Key // where the next chunk begins
	isLast bool
}

// chunkFromLimit returns the chunk for the result of a query with the limit n. Fewer than n keys mean that it is the last.
func chunkFromLimit(keys []paging.Key, n int) keyChunk {
	if len(keys) < n {
		return keyChunk{keys: keys, isLast: true}
	}
	return keyChunk{keys: keys, end: keys[n-1]}
}

// findByKeys reads the rows of the keys that next returns, until the page is full or the time is over.
func (v *Views) findByKeys(ctx context.Context, f *jobFilter, at paging.Key, size int, next func(from paging.Key, n int32) (keyChunk, error)) (*foundJobs, error) {
	found := &foundJobs{}
	for chunkSize := size + 1; ; chunkSize = min(2*chunkSize, max(maxKeysPerRead, size+1)) {
		chunk, err := next(at, int32(chunkSize))
		if err != nil {
			return nil, err
		}
		rows, err := f.readAndPrefilter(ctx, v.readDB, chunk.keys)
		if err != nil {
			return nil, err
		}
		for _, k := range chunk.keys {
			if row := rows[k]; row != nil && f.matches(v, row) {
				found.rows = append(found.rows, *row)
			}
		}
		if chunk.isLast || len(found.rows) > size {
			found.truncate(f, size)
			return found, nil
		}
		at = chunk.end
		if !time.Now().Before(f.deadline) {
			found.token = paging.Token(at)
			found.searchedBackTo = uid.Time(at.ID)
			return found, nil
		}
	}
}

// chunkOfKeys returns the next n keys below from. The keys must be sorted newest first.
func chunkOfKeys(keys []paging.Key, from paging.Key, n int) keyChunk {
	start, found := slices.BinarySearchFunc(keys, from, func(k, from paging.Key) int { return from.Compare(k) })
	if found {
		start++
	}
	return chunkFromLimit(keys[start:min(start+n, len(keys))], n)
}

// readAndPrefilter reads jobs by their keys, with everything that the method matches needs. It leaves out those that fail
// the conditions on marks, stuck flows, where flows stand, and attempts that were cut off.
func (f *jobFilter) readAndPrefilter(ctx context.Context, q *db.Queries, keys []paging.Key) (map[paging.Key]*jobRow, error) {
	rows, err := readJobRows(ctx, q, keys)
	if err == nil {
		err = f.dropUntroubled(ctx, q, rows)
	}
	if err == nil {
		err = f.dropStandingElsewhere(ctx, q, rows)
	}
	if err == nil {
		err = f.dropNotCutOff(ctx, q, rows)
	}
	if err == nil {
		err = f.readRunTags(ctx, q, maps.Values(rows))
	}
	if err != nil || !f.asksForError() {
		return rows, err
	}
	return rows, addLastErrors(ctx, q, slices.Collect(maps.Values(rows)))
}
