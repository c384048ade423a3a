package store

import (
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/flow"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/protocol/bounds"
)

// The tags that a flow's function sets go into the options of its job, and into the index of tags. So whatever
// reads the tags of jobs knows them.

// storeTags plans the writes of the tags that a round brings.
func (p *roundPlanner) storeTags(set *heddlev1.FlowTags) error {
	if err := flow.CheckTagCount(p.tagsOfJob(), set); err != nil {
		return tables.Invalid("round: tags: %v", err)
	}
	encoded, err := proto.Marshal(set)
	if err != nil {
		return fmt.Errorf("encode the tags: %w", err)
	}
	p.details.tags = encoded
	return p.replaceTagsOfJob(flow.WithTags(p.tagsOfJob(), set))
}

// dropTagsOfContinuedRun takes the function's tags from a run that Again ends. The next run has them. If this one
// kept them, a filter would still find the flow by its old values.
func (p *roundPlanner) dropTagsOfContinuedRun() error {
	if p.item.Round.Tags == nil {
		return nil
	}
	return p.replaceTagsOfJob(flow.WithoutTags(p.tagsOfJob(), p.item.Round.Tags))
}

func (p *roundPlanner) tagsOfJob() []string {
	return decodeJobOptions(p.graph.rows[p.id].opts).GetTags()
}

// replaceTagsOfJob gives the flow's job these tags in the graph. addChangedTags writes them.
func (p *roundPlanner) replaceTagsOfJob(tags []string) error {
	if slices.Equal(p.tagsOfJob(), tags) {
		return nil
	}
	row := p.graph.rows[p.id]
	options := &heddlev1.JobOptions{}
	proto.Merge(options, decodeJobOptions(row.opts))
	options.Tags = tags
	opts, err := proto.MarshalOptions{Deterministic: true}.Marshal(options)
	if err != nil {
		return fmt.Errorf("cannot encode the flow's options after changing its tags: %w", err)
	}
	if len(opts) > max(bounds.Options, len(row.opts)) {
		return tables.Invalid("round: tags: with these tags, the flow's stored options would have %d bytes, but at most %d are allowed; use fewer or shorter tags", len(opts), bounds.Options)
	}
	row.opts = opts
	p.graph.rows[p.id] = row
	return nil
}

// addChangedTags plans the write of the job's options and tags, if replaceTagsOfJob has changed them.
func (p *roundPlanner) addChangedTags(storedOpts []byte) {
	opts := p.graph.rows[p.id].opts
	if slices.Equal(opts, storedOpts) {
		return
	}
	before, after := decodeJobOptions(storedOpts).GetTags(), p.tagsOfJob()
	changed := &p.rounds.changedTags
	changed.Ids = append(changed.Ids, p.graph.id)
	changed.Nodes = append(changed.Nodes, int32(p.id))
	changed.Opts = append(changed.Opts, opts)
	changed.Removed = append(changed.Removed, arrayLiteral(tagHashesExcept(before, after)))
	changed.Added = append(changed.Added, arrayLiteral(tagHashesExcept(after, before)))
}

// tagHashesExcept returns the hashes of the tags that are not among others.
func tagHashesExcept(tags, others []string) []int64 {
	var hashes []int64
	for _, tag := range tags {
		if !slices.Contains(others, tag) {
			hashes = append(hashes, tables.TagHash([]byte(tag), false))
		}
	}
	return hashes
}
