package kinds

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"unicode/utf8"

	"github.com/heddle-io/heddle/internal/flow"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/payload/storedform"
	"github.com/heddle-io/heddle/internal/rules/argskey"
)

// ApplyUnique replaces unique_by_args in a submission by the key that it stands for, and adds the defaults for a unique key.
// defaults may be nil. The errors are about the field unique_by_args, and do not name it.
func ApplyUnique(defaults *heddlev1.KindDefaults, s *heddlev1.Submission) error {
	return ApplyUniqueUpTo(defaults, s, heddlev1.OnConflict_ON_CONFLICT_RUN_AGAIN)
}

// ApplyUniqueUpTo is ApplyUnique for work that only supports the values of on_conflict up to highest, such as that of a
// schedule. If the default is a higher one, the work joins the holder of its key.
func ApplyUniqueUpTo(defaults *heddlev1.KindDefaults, s *heddlev1.Submission, highest heddlev1.OnConflict) error {
	switch {
	case !s.GetUniqueByArgs() && !defaults.GetUniqueByArgs():
		return nil
	case flow.Spec(s) == nil:
		return errors.New("is set, but only a job or a flow has arguments from which to compute a unique key; for a workflow, set an explicit key in the \"unique\" field")
	case s.GetUniqueByArgs() && s.GetUnique() != "":
		return errors.New("is set, but so is unique; set only one of them")
	case s.GetUnique() == "":
		key, err := keyFromArgs(defaults, s)
		if err != nil {
			return err
		}
		s.Unique = key
		s.UniqueByArgs = false
	}
	onConflict := defaults.GetOnConflict()
	if onConflict > highest {
		onConflict = heddlev1.OnConflict_ON_CONFLICT_JOIN
	}
	s.OnConflict = cmp.Or(s.GetOnConflict(), onConflict)
	s.UniqueFor = cmp.Or(s.GetUniqueFor(), defaults.GetUniqueFor())
	s.FreeOnFailure = s.GetFreeOnFailure() || defaults.GetFreeOnFailure()
	return nil
}

func keyFromArgs(defaults *heddlev1.KindDefaults, s *heddlev1.Submission) (string, error) {
	spec := flow.Spec(s)
	kind := spec.GetKind()
	if s.GetFlow() != nil {
		kind = flow.Prefix + kind
	}
	args := spec.GetArgs()
	if len(args) == 0 {
		args = []byte(spec.GetArgsJson())
	}
	reason := "is set"
	if !s.GetUniqueByArgs() {
		reason = "is a stored default of the kind"
	}
	switch {
	case storedform.IsEncoded(args):
		return "", fmt.Errorf("%s, but a codec has encoded the arguments, so the engine cannot compute a unique key from them; set an explicit key in the \"unique\" field", reason)
	case len(args) > 0 && (!json.Valid(args) || !utf8.Valid(args)):
		return "", fmt.Errorf("%s, but the arguments are not JSON; correct them, or set an explicit key in the \"unique\" field", reason)
	}
	return argskey.OfValues(kind, cmp.Or(spec.GetTenant(), s.GetTenant(), defaults.GetTenant()), args), nil
}
