package heddle

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"reflect"
	"time"

	"connectrpc.com/connect"

	"github.com/heddle-io/heddle/internal/flow"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/sdk/internal/jsonvalue"
	"github.com/heddle-io/heddle/sdk/internal/rpc"
)

// AnyKind is a [Kind] or a [FlowKind], whatever its types.
type AnyKind interface {
	// Name returns the name of the kind.
	Name() string
	// declaration returns the kind without its type parameters, and the type of its arguments.
	declaration() (kind untypedKind, argsType reflect.Type)
}

//go:noinline
func (k Kind[A, R]) declaration() (untypedKind, reflect.Type) {
	return k.kind, pointeeType((*A)(nil))
}

//go:noinline
func (k FlowKind[A, R]) declaration() (untypedKind, reflect.Type) {
	return k.kind.asFlow(), pointeeType((*A)(nil))
}

// storedName returns the name of the kind as engines store it.
func (k untypedKind) storedName() string {
	if k.isFlow {
		return flow.Prefix + k.name
	}
	return k.name
}

const kindsFeature = "stored defaults of kinds"

// PutKind stores the defaults of a kind in the engine, in place of those that were stored before. From then on they fill in what
// a new job of the kind leaves unset, whoever submits it: a program in another language, SQL, a workflow file or the terminal.
// Call it at each start of the program that declares the kind. It needs the role operator. With a scope, the kind must name one of its queues.
//
// A default Name is not stored. RunAt is refused, and so is UniqueByArgs: use UniqueByValues, whose keys other languages can make too.
// Those keys ignore fields that are empty, 0 or false. If such a field tells two jobs apart, give each its own Unique.
func (c *Client) PutKind(ctx context.Context, kind AnyKind) error {
	if kind == nil || kind.Name() == "" {
		return invalid(errors.New("kind: empty; create it with NewKind or NewFlowKind, and give it a name"))
	}
	declared, argsType := kind.declaration()
	name := declared.storedName()
	o := cmp.Or(declared.defaults, &noOptions)
	if err := errors.Join(checkText("kind", name), o.check(), o.checkStorable()); err != nil {
		return invalid(withLocation(fmt.Sprintf("defaults of kind %q", kind.Name()), err))
	}
	if o.UniqueByValues {
		warnOfSet(c, name, jsonvalue.FindSetInType(argsType))
	}
	defaults := &heddlev1.KindDefaults{
		Kind: name, Queue: o.Queue, Priority: int32(o.Priority), Key: o.Key, Tenant: o.Tenant, Uses: o.Uses, Options: o.proto(),
		UniqueByArgs: o.UniqueByValues, UniqueFor: duration(o.UniqueFor), OnConflict: o.OnConflict.proto(), FreeOnFailure: o.FreeOnFailure,
	}
	_, err := callFeature(ctx, c, kindsFeature, "put kind "+name, func(ctx context.Context, e *rpc.Engine) (*connect.Response[heddlev1.KindServicePutResponse], error) {
		return rpc.API(e).Kinds.Put(ctx, connect.NewRequest(&heddlev1.KindServicePutRequest{Defaults: defaults}))
	})
	return err
}

// checkStorable returns an error if an engine could not apply these defaults as the SDK does.
func (o *JobOptions) checkStorable() error {
	switch {
	case !o.uniqueOptions().canBeDefaults():
		return errors.New("a unique key or its options are set, but all jobs of a kind cannot share one key; set UniqueByValues instead, or give each job its Unique")
	case o.UniqueByArgs && !o.UniqueByValues:
		return errors.New("UniqueByArgs is set, but only Go can make its keys, so jobs from elsewhere could run a second time; set UniqueByValues instead")
	case !o.RunAt.IsZero():
		return errors.New("RunAt is set, but a time cannot be a stored default; use Delay, or give each job its RunAt")
	}
	return nil
}

// StoredKind is what [Client.PutKind] has stored.
type StoredKind struct {
	// Kind is the name of the kind. For a flow, it is "flow:" and the name.
	Kind     string
	Defaults JobOptions
	// ChangedAt and ChangedBy say when the defaults were last changed, and by whom.
	ChangedAt time.Time
	ChangedBy string
}

// Kinds lists the kinds that have stored defaults, sorted by name.
func (c *Client) Kinds(ctx context.Context) ([]StoredKind, error) {
	res, err := callFeature(ctx, c, kindsFeature, "list kinds", func(ctx context.Context, e *rpc.Engine) (*connect.Response[heddlev1.KindServiceListResponse], error) {
		return rpc.API(e).Kinds.List(ctx, connect.NewRequest(&heddlev1.KindServiceListRequest{}))
	})
	var all []StoredKind
	for _, k := range res.GetKinds() {
		d := k.GetDefaults()
		defaults := optionsOf(d, d)
		defaults.UniqueByValues = d.GetUniqueByArgs()
		all = append(all, StoredKind{Kind: d.GetKind(), Defaults: defaults, ChangedAt: timeOf(k.GetChangedAt()), ChangedBy: k.GetChangedBy()})
	}
	return all, err
}

// DeleteKind removes the stored defaults of a kind, which is named as in [StoredKind]. Jobs that exist keep their options.
// It returns nil if there are none.
func (c *Client) DeleteKind(ctx context.Context, kind string) error {
	_, err := callFeature(ctx, c, kindsFeature, "delete kind "+kind, func(ctx context.Context, e *rpc.Engine) (*connect.Response[heddlev1.KindServiceDeleteResponse], error) {
		return rpc.API(e).Kinds.Delete(ctx, connect.NewRequest(&heddlev1.KindServiceDeleteRequest{Kind: kind}))
	})
	return err
}
