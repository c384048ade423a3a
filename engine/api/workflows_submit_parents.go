package api

import (
	"context"
	"errors"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/api/wire"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/internal/uid"
)

// parentResolver finds the nodes that the graphs of one call wait for, each once.
type parentResolver struct {
	reader  Reader
	cache   map[parentKey]dag.ID
	readErr error // of a read that may succeed later
}

type parentKey struct {
	id   uid.Workflow
	path string
}

func (p *parentResolver) resolve(ctx context.Context, id uid.Workflow, path string) (dag.ID, error) {
	if node, known := p.cache[parentKey{id, path}]; known {
		return node, nil
	}
	node, _, err := p.reader.Resolve(ctx, id, dag.Root, path)
	switch {
	case errors.Is(err, model.ErrNotFound), errors.Is(err, model.ErrInvalid):
		return 0, wire.Invalid("path", "%q is not the path of a node of the workflow; paths start at the workflow, such as \"emails/render\"", path)
	case err != nil:
		p.readErr = err
		return 0, err
	case p.cache == nil:
		p.cache = map[parentKey]dag.ID{}
	}
	p.cache[parentKey{id, path}] = node
	return node, nil
}
