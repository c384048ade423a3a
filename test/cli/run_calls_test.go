package cli

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"
)

func TestTheAccountDoubtsACallThatGotNoAnswer(t *testing.T) {
	t.Parallel()
	o := newOffice(t)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		isFirst := r.Header.Get("Heddle-Attempt") == "1"
		switch id := r.URL.Path[1:]; {
		case id == "dropped" && isFirst:
			panic(http.ErrAbortHandler)
		case id == "gateway" && isFirst, id == "last" && !isFirst:
			w.WriteHeader(http.StatusGatewayTimeout)
		case isFirst:
			w.WriteHeader(http.StatusServiceUnavailable)
		}
	}))
	defer server.Close()
	o.write("ids.csv", "id\ndropped\ngateway\nbusy\nlast\n")
	file := o.write("sms.yaml", fmt.Sprintf(`{name: sms, once: sms, jobs: {sms: {kind: http, each: {file: ids.csv, id: id},
		retry: {attempts: 2, delay: 10ms}, args: {url: '%s/${row.id}', body: x}}}}`, server.URL))
	o.want(o.heddle("", "run", file), exitFailed, "2 may have run twice")
	o.wantTable(o.table(o.id(file), "id", "heddle_status", "heddle_doubt"),
		"dropped|succeeded|may have run twice", "gateway|succeeded|may have run twice", "busy|succeeded|", "last|failed|may have run")
}

func TestResultsAndInputsThatABodyDoesNotEscapeBringAWarning(t *testing.T) {
	t.Parallel()
	o := newOffice(t)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "a") }))
	defer server.Close()
	file := o.write("form.yaml", fmt.Sprintf(`{name: form, inputs: {from: '+1'}, jobs: {order: {kind: http, args: {url: '%s'}},
		sms: {after: order, kind: http, args: {url: '%[1]s', headers: {Content-Type: application/x-www-form-urlencoded},
		body: 'From=${input.from}&Body=${order.body}'}}}}`, server.URL))
	for _, args := range [][]string{{"run", file, "--check"}, {"run", file}} {
		o.want(o.heddle("", args...), exitDone, "${input.from} is not escaped", "${order.body} is not escaped", "add |url for form data")
	}
}
