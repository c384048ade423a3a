package views

import (
	"context"
	"slices"

	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/engine/views/paging"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/uid"
)

// findTagged finds the next jobs through the index of tags, in the order of findRows. It returns
// nil if findRows has to do the search. That is so for jobs that are older than the index, and
// for a tag that is so common that the states narrow the search more.
func (v *Views) findTagged(ctx context.Context, f *jobFilter, token string, size int) (*foundJobs, error) {
	if f.tag == "" || f.uniqueKey != "" || f.needsOtherTables() {
		return nil, nil
	}
	index, err := v.readDB.TagIndex(ctx)
	if err != nil || len(index) == 0 {
		return nil, err
	}
	from := f.top
	low := paging.Key{ID: index[0].WorkflowID, Node: index[0].Node}
	// Jobs below low are older than the index, which may lack their tags.
	indexCoversAll := low.Compare(f.floor) <= 0
	if indexCoversAll {
		low = f.floor
	}
	if !f.isOrderedByEnd() {
		at, err := paging.ReadToken(token, paging.LastKey)
		if err != nil {
			return nil, err
		}
		from = slices.MinFunc([]paging.Key{at, from}, paging.Key.Compare)
	}
	if from.Compare(low) <= 0 || f.isOrderedByEnd() && !indexCoversAll {
		return nil, nil
	}
	tagged, err := v.readTagged(ctx, f, from, low)
	if err != nil {
		return nil, err
	}
	isPartial := tagged.low != low
	if (f.isOrderedByEnd() && (isPartial || tagged.isLargeRun)) || (tagged.isCommon && f.states.Outcomes == 0) {
		return nil, nil
	}
	var found *foundJobs
	switch keys := tagged.keys; {
	case f.isOrderedByEnd():
		return v.findAmongByEnd(ctx, f, keys, token, size)
	case tagged.isLargeRun:
		withinRun := *f
		withinRun.tag = ""
		withinRun.floor = tagged.low
		found, err = v.findByAge(ctx, &withinRun, slices.MinFunc([]paging.Key{from, {ID: tagged.low.ID, Node: maxNode}}, paging.Key.Compare), size)
	default:
		found, err = v.findAmong(ctx, f, from, size, func(at paging.Key, n int) []paging.Key {
			for len(keys) > 0 && keys[0].Compare(at) >= 0 {
				keys = keys[1:]
			}
			return keys[:min(n, len(keys))]
		})
	}
	if err != nil || found.token != "" || (indexCoversAll && !isPartial) {
		return found, err
	}
	found.token = paging.Token(tagged.low)
	found.searchedBackTo = uid.Time(tagged.low.ID)
	return found, nil
}

// maxTaggedRunsPerRead is how many workflows one read of the index of tags returns.
const maxTaggedRunsPerRead = 500

// taggedRange has the jobs that may match a tag, from some key down to low.
type taggedRange struct {
	low  paging.Key
	keys []paging.Key // newest first
	// isLargeRun means that the candidates are all jobs of the workflow low.ID. They are too many for keys.
	isLargeRun bool
	// isCommon means that the range ends early because the tag has many rows in the index.
	isCommon bool
}

// readTagged returns the next jobs below from that have the filter's tag, or whose workflows have it. A large workflow
// gets a range of its own, because a scan is much faster than reading its jobs by their keys.
func (v *Views) readTagged(ctx context.Context, f *jobFilter, from, low paging.Key) (taggedRange, error) {
	tagged := taggedRange{low: low}
	jobs, err := v.readDB.TaggedJobs(ctx, db.TaggedJobsParams{
		Hash:          tables.TagHash([]byte(f.tag), false),
		WorkflowID:    from.ID,
		Node:          from.Node,
		LowWorkflowID: low.ID,
		LowNode:       low.Node,
		MaxRows:       maxKeysPerRead,
	})
	if err != nil {
		return tagged, err
	}
	for _, job := range jobs {
		tagged.keys = append(tagged.keys, paging.Key{ID: job.WorkflowID, Node: job.Node})
	}
	if len(jobs) == maxKeysPerRead {
		tagged.low, tagged.isCommon = tagged.keys[len(jobs)-1], true
	}
	runs, err := v.readDB.TaggedWorkflowsBetween(ctx, db.TaggedWorkflowsBetweenParams{
		Hash: tables.TagHash([]byte(f.tag), true), First: tagged.low.ID, Last: from.ID, MaxRows: maxTaggedRunsPerRead,
	})
	if err != nil {
		return tagged, err
	}
	for i, run := range runs {
		f.isTaggedRun[run.ID] = tables.HasTag(run.Headers, f.tag)
		bottom := slices.MaxFunc([]paging.Key{tagged.low, {ID: run.ID}}, paging.Key.Compare)
		top := slices.MinFunc([]paging.Key{from, {ID: run.ID, Node: run.NextNode}}, paging.Key.Compare)
		if !f.isTaggedRun[run.ID] {
			top = bottom // the index only says where to look
		}
		if top.Node-bottom.Node > maxKeysPerRead {
			if !slices.ContainsFunc(tagged.keys, func(k paging.Key) bool { return k.ID != run.ID && k.Compare(top) > 0 }) {
				return taggedRange{low: slices.MaxFunc([]paging.Key{low, {ID: run.ID}}, paging.Key.Compare), isLargeRun: true}, nil
			}
			tagged.low, tagged.isCommon = paging.Key{ID: run.ID, Node: maxNode}, false
			break
		}
		for node := max(bottom.Node, 1); node < top.Node; node++ {
			tagged.keys = append(tagged.keys, paging.Key{ID: run.ID, Node: node})
		}
		if len(tagged.keys)-len(jobs) >= maxKeysPerRead || i == maxTaggedRunsPerRead-1 {
			tagged.low, tagged.isCommon = bottom, true
			break
		}
	}
	tagged.keys = slices.DeleteFunc(tagged.keys, func(k paging.Key) bool { return k.Compare(tagged.low) < 0 })
	slices.SortFunc(tagged.keys, func(a, b paging.Key) int { return b.Compare(a) })
	tagged.keys = slices.Compact(tagged.keys)
	return tagged, nil
}

// findAmongByEnd reads the jobs with the given keys, and returns a page of those that match, the one that ended last first.
func (v *Views) findAmongByEnd(ctx context.Context, f *jobFilter, keys []paging.Key, token string, size int) (*foundJobs, error) {
	at, err := paging.ReadEndToken(token)
	if err != nil {
		return nil, err
	}
	rows, err := f.readAndPrefilter(ctx, v.readDB, keys)
	if err != nil {
		return nil, err
	}
	found := &foundJobs{}
	for _, r := range rows {
		if f.matches(v, r) && rowEndKey(r).Compare(at) < 0 {
			found.rows = append(found.rows, *r)
		}
	}
	slices.SortFunc(found.rows, func(a, b jobRow) int { return rowEndKey(&b).Compare(rowEndKey(&a)) })
	found.truncate(f, size)
	return found, nil
}
