package api

import (
	"context"
	"errors"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/api/wire"
	"github.com/heddle-io/heddle/engine/model"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

// nodeRequest is a request that names a node of a workflow, by its path or by its number.
type nodeRequest interface {
	GetWorkflowId() string
	GetPath() string
	GetNode() int32
}

// resolveTarget returns the workflow and the node that a request names. If the request has neither
// a path nor a number, the node is dag.Root, which stands for the whole workflow.
func (s *workflowService) resolveTarget(ctx context.Context, m nodeRequest) (uid.Workflow, dag.ID, error) {
	id, err := wire.WorkflowID("workflow_id", m.GetWorkflowId())
	if err != nil {
		return id, 0, err
	}
	node, err := wire.Node("node", m.GetNode())
	if err != nil || m.GetPath() == "" {
		auditNode(ctx, id, node)
		return id, node, err
	}
	if node != dag.Root {
		return id, 0, wire.Invalid("node", "%d cannot be combined with the path %q; set only one of them", node, m.GetPath())
	}
	if err := wire.Path("path", m.GetPath()); err != nil {
		return id, 0, err
	}
	node, _, err = s.reader.Resolve(ctx, id, dag.Root, m.GetPath())
	auditNode(ctx, id, node)
	return id, node, err
}

// resolveCommandTarget is like resolveTarget, but also finds a job that a large addition has yet to store.
func (s *workflowService) resolveCommandTarget(ctx context.Context, m nodeRequest) (uid.Workflow, dag.ID, error) {
	id, node, err := s.resolveTarget(ctx, m)
	if !errors.Is(err, model.ErrNotFound) {
		return id, node, err
	}
	if err := s.commander.AwaitUpdates(ctx, id); err != nil {
		return id, 0, err
	}
	return s.resolveTarget(ctx, m)
}

// resolveTargetInReach is like resolveTarget, but first refuses a run that is out of the caller's reach.
func (s *workflowService) resolveTargetInReach(ctx context.Context, required permission, m nodeRequest) (uid.Workflow, dag.ID, error) {
	id, err := wire.WorkflowID("workflow_id", m.GetWorkflowId())
	if err != nil {
		return id, 0, err
	}
	if err := s.reach.checkRuns(ctx, required, id); err != nil {
		return id, 0, err
	}
	return s.resolveTarget(ctx, m)
}

var errNoNode = wire.Invalid("path", "is required unless the node field is set")

// resolveSingleNode is like resolveTarget, but refuses the whole workflow. A lone job must be named as node 1.
func (s *workflowService) resolveSingleNode(ctx context.Context, m nodeRequest) (uid.Workflow, dag.ID, error) {
	id, node, err := s.resolveTarget(ctx, m)
	if err == nil && node == dag.Root {
		err = errNoNode
	}
	return id, node, err
}

// resolveBatch returns the batch at a path. field is the name of the path in the request, for errors.
func (s *workflowService) resolveBatch(ctx context.Context, id uid.Workflow, field, path string) (dag.ID, error) {
	if err := wire.Path(field, path); err != nil {
		return 0, err
	}
	node, isBatch, err := s.reader.Resolve(ctx, id, dag.Root, path)
	if err != nil {
		return 0, err
	}
	if !isBatch {
		return 0, wire.Invalid(field, "%q is not a batch", path)
	}
	return node, nil
}

// splitPath splits a path into its longest prefix that is the path of a node, and the rest. The rest
// names something without a node, such as a step of a flow, whose name may itself contain slashes.
func (s *workflowService) splitPath(ctx context.Context, workflowID, path string) (nodePath, rest string) {
	rest = path
	for i := range path {
		if path[i] != '/' {
			continue
		}
		if _, _, err := s.resolveTarget(ctx, &heddlev1.RetryRequest{WorkflowId: workflowID, Path: path[:i]}); err != nil {
			break
		}
		nodePath = path[:i]
		rest = path[i+1:]
	}
	return nodePath, rest
}

// isTopLevelFlow reports whether a run is a flow that was submitted alone. It reports false if the read fails.
func (s *workflowService) isTopLevelFlow(ctx context.Context, id uid.Workflow) bool {
	w, err := s.reader.Workflow(ctx, id)
	return err == nil && w.GetFlow()
}
