package wire

import (
	"cmp"
	"encoding/json"
	"strings"

	"github.com/heddle-io/heddle/engine/model"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/rules/target"
)

// convertTarget checks and converts the target of a wait for another run. It returns nil for nil.
func convertTarget(t *heddlev1.Target) (*model.Target, error) {
	if t == nil {
		return nil, nil
	}
	if err := cmp.Or(CheckKnownFields(t), checkText("unique", t.GetUnique(), maxTextBytes), Path("path", t.GetPath())); err != nil {
		return nil, err
	}
	id, isID := target.ParseID(t.GetId())
	switch {
	case (t.GetId() == "") == (t.GetUnique() == ""):
		return nil, Invalid("", "set exactly one of id, unique")
	case t.GetId() != "" && !isID:
		return nil, Invalid("id", "%q is not the id of a run or a job; for a unique key, set unique instead", clipForError(t.GetId()))
	case t.GetPath() != "" && id.Node != 0:
		return nil, Invalid("path", "is set, but the id names a node already; use the ID of its run")
	case t.GetPath() != "" && strings.Contains("/"+t.GetPath()+"/", "//"):
		return nil, Invalid("path", `%q has an empty name; write it as in "load/orders"`, clipForError(t.GetPath()))
	}
	out := &model.Target{ID: id, Unique: t.GetUnique(), Path: t.GetPath()}
	reach := t.GetReach()
	if reach == nil {
		return out, nil
	}
	// A schedule or the inbox may bring any value here. That can only narrow what the wait may read, but Postgres has to take it.
	if strings.ContainsRune(reach.GetCaller()+reach.GetTenant()+strings.Join(reach.GetQueues(), ""), 0) {
		return nil, Invalid("reach", "contains a zero byte; omit it, since the engine sets it")
	}
	var err error
	out.Reach, err = optionsEncoding.Marshal(reach)
	return out, Within("reach", err)
}

// encodeTarget returns the arguments of the job that stands for a wait for another run.
func encodeTarget(t *heddlev1.Target) ([]byte, error) {
	return json.Marshal(struct {
		ID     string `json:"id,omitempty"`
		Unique string `json:"unique,omitempty"`
		Path   string `json:"path,omitempty"`
	}{t.GetId(), t.GetUnique(), t.GetPath()})
}
