package api

import (
	"context"
	"errors"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/api/wire"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/internal/uid"
)

// parents finds the nodes that the graphs of one call wait for, each once.
type parents struct {
	reader Reader
	known  map[parentPath]dag.ID
	err    error // of a read that may succeed later
}

type parentPath struct {
	id   uid.Workflow
	path string
}

func (p *parents) find(ctx context.Context, id uid.Workflow, path string) (dag.ID, error) {
	if node, known := p.known[parentPath{id, path}]; known {
		return node, nil
	}
	node, _, err := p.reader.Resolve(ctx, id, dag.Root, path)
	switch {
	case errors.Is(err, model.ErrNotFound), errors.Is(err, model.ErrInvalid):
		return 0, wire.Invalid("path", "%q is not the path of a node of the workflow; paths start at the workflow, such as \"emails/render\"", path)
	case err != nil:
		p.err = err
		return 0, err
	case p.known == nil:
		p.known = map[parentPath]dag.ID{}
	}
	p.known[parentPath{id, path}] = node
	return node, nil
}
