package sdktest

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/heddle-io/heddle/internal/flow"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/rules/kinds"
	heddle "github.com/heddle-io/heddle/sdk"
)

// storedKinds has the defaults that Client.PutKind has stored.
type storedKinds struct {
	kinds.Table
	sorted []*heddlev1.StoredKind
}

// remove returns the defaults that the kind had, or nil.
func (k *storedKinds) remove(kind string) *heddlev1.KindDefaults {
	old := k.Get(kind)
	k.sorted = slices.DeleteFunc(k.sorted, func(s *heddlev1.StoredKind) bool { return s.GetDefaults() == old })
	k.Replace(k.sorted)
	return old
}

// applyTo gives a submission the stored defaults, its tenant and its unique key. highest is as in kinds.ApplyUniqueUpTo.
func (k *storedKinds) applyTo(s *heddlev1.Submission, highest heddlev1.OnConflict) error {
	if err := kinds.ApplyUniqueUpTo(k.Of(s), s, highest); err != nil {
		return fmt.Errorf("%w: unique_by_args: %w", heddle.ErrInvalid, err)
	}
	k.FillSubmission(s)
	for _, node := range nodesOf(s) {
		if spec := flow.Spec(node); spec != nil {
			spec.Tenant = cmp.Or(spec.GetTenant(), s.GetTenant())
		}
	}
	return nil
}

func (e *Engine) servePutKind(req *heddlev1.KindServicePutRequest) (*heddlev1.KindServicePutResponse, error) {
	k := &e.kinds
	old := k.remove(req.GetDefaults().GetKind())
	k.sorted = append(k.sorted, &heddlev1.StoredKind{Defaults: req.GetDefaults(), ChangedAt: timestamppb.New(e.now)})
	slices.SortFunc(k.sorted, func(a, b *heddlev1.StoredKind) int {
		return strings.Compare(a.GetDefaults().GetKind(), b.GetDefaults().GetKind())
	})
	k.Replace(k.sorted)
	return &heddlev1.KindServicePutResponse{Changed: !proto.Equal(old, req.GetDefaults())}, nil
}

func (e *Engine) serveListKinds(*heddlev1.KindServiceListRequest) (*heddlev1.KindServiceListResponse, error) {
	return proto.CloneOf(&heddlev1.KindServiceListResponse{Kinds: e.kinds.sorted}), nil
}

func (e *Engine) serveDeleteKind(req *heddlev1.KindServiceDeleteRequest) (*heddlev1.KindServiceDeleteResponse, error) {
	return &heddlev1.KindServiceDeleteResponse{Deleted: e.kinds.remove(req.GetKind()) != nil}, nil
}
