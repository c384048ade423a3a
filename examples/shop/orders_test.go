package main

import (
	"database/sql"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"

	"github.com/heddle-io/heddle/internal/test/pgtest"
	"github.com/heddle-io/heddle/schema"
	"github.com/heddle-io/heddle/sdk/sdktest"
)

func TestMain(m *testing.M) { os.Exit(pgtest.Main(m)) }

// A request is tested with a database, but without an engine.
func TestOrderSubmitsItsJobs(t *testing.T) {
	postgres := pgtest.DSN(t)
	if err := schema.Migrate(t.Context(), postgres, ""); err != nil {
		t.Fatal(err)
	}
	db, err := sql.Open("pgx", postgres)
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	if _, err := db.ExecContext(t.Context(), tables); err != nil {
		t.Fatal(err)
	}
	e := sdktest.New(t)
	s := &shop{db: db, client: e.Client()}

	for form, want := range map[string]int{"item=Scarf": http.StatusSeeOther, "item=+": http.StatusBadRequest} {
		req, res := httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/orders", strings.NewReader(form)), httptest.NewRecorder()
		req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		s.routes().ServeHTTP(res, req)
		if res.Code != want {
			t.Errorf("%s: status %d, want %d", form, res.Code, want)
		}
	}

	sdktest.ImportSQL(e, db)
	e.WantSubmitted(charge.Job(order{ID: 1, Item: "Scarf"}))
	if parcels := sdktest.Submitted(e, ship); len(parcels) != 1 || parcels[0].Options.Unique != "order-1" {
		t.Errorf("parcels: %+v", parcels)
	}
}
