package schema_test

import (
	"fmt"
	"testing"

	"google.golang.org/protobuf/proto"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/schema"
)

func TestUnfinishedOperationsWithNewActionsPreventARollback(t *testing.T) {
	const id = "0199f000-0000-7000-8000-000000000001"
	n := addNotes(t) - schema.OldestBesideEngines
	address, conn := migrated(t)
	for number, name := range heddlev1.Action_name {
		request, err := proto.Marshal(&heddlev1.OperationServiceStartRequest{Id: id, Action: heddlev1.Action(number)})
		if err != nil {
			t.Fatal(err)
		}
		for _, finishedAt := range []string{"NULL", "now()"} {
			exec(t, conn, `DELETE FROM operations`, fmt.Sprintf(`INSERT INTO operations (id, created_at, seen, finished_at, total, more, request, author)
				VALUES ('%s', now(), '', %s, 1, false, '\x%x', 'ada')`, id, finishedAt, request))
			preview, err := schema.PreviewDown(t.Context(), address, "", n)
			isObstacle := finishedAt == "NULL" && heddlev1.Action(number) > heddlev1.Action_ACTION_RETRY_FROM
			if err != nil || (preview.Forbidden != nil) != isObstacle {
				t.Errorf("%s, finished at %s: %+v, %v", name, finishedAt, preview, err)
			}
		}
	}
}
