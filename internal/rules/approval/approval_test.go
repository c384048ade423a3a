package approval

import (
	"encoding/json"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

var form = &heddlev1.Question{Title: "Send it?", Text: "To all.\n<b>Really</b>", Fields: []*heddlev1.Field{
	{Name: "people", Label: "How many people", Type: heddlev1.FieldType_FIELD_TYPE_NUMBER, Value: "50", Required: true},
	{Name: "when", Choices: []string{"now", "tonight"}, Value: "tonight"},
	{Name: "sure", Type: heddlev1.FieldType_FIELD_TYPE_YES_NO, Required: true},
	{Name: "why", Type: heddlev1.FieldType_FIELD_TYPE_LINES},
}}

func TestQuestionStays(t *testing.T) {
	args, err := Encode(form)
	if err != nil {
		t.Fatal(err)
	}
	got, err := Read(args)
	if err != nil || !proto.Equal(got, form) {
		t.Errorf("read %v, %v", got, err)
	}
	for range 20 {
		if again, _ := Encode(form); string(again) != string(args) {
			t.Fatalf("encoded as\n%s\nand as\n%s", args, again)
		}
	}
}

func TestWrongQuestions(t *testing.T) {
	for want, change := range map[string]func(q *heddlev1.Question){
		"title: is empty": func(q *heddlev1.Question) { q.Title = " " },
		"title: 201 bytes are over the limit of 200":                                func(q *heddlev1.Question) { q.Title = strings.Repeat("x", 201) },
		`fields[1].name: "people" is already the name of an earlier field`:          func(q *heddlev1.Question) { q.Fields[1].Name = "people" },
		`fields[0].value: "fifty" is not a number`:                                  func(q *heddlev1.Question) { q.Fields[0].Value = "fifty" },
		`fields[1].value: "soon" is not one of now, tonight`:                        func(q *heddlev1.Question) { q.Fields[1].Value = "soon" },
		"fields[0].choices: only a text field can have choices; remove the choices": func(q *heddlev1.Question) { q.Fields[0].Choices = []string{"1"} },
		"fields[3].type: 9 is not a field type":                                     func(q *heddlev1.Question) { q.Fields[3].Type = 9 },
		"fields: 51 fields are over the limit of 50":                                func(q *heddlev1.Question) { q.Fields = make([]*heddlev1.Field, 51) },
		"fields[3].label: \"a\\x00\" is not valid UTF-8, or contains a zero byte":   func(q *heddlev1.Question) { q.Fields[3].Label = "a\x00" },
	} {
		q := proto.CloneOf(form)
		change(q)
		if _, err := Encode(q); err == nil || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}

func TestValues(t *testing.T) {
	for given, want := range map[string]string{
		`{"people": 5, "when": "now", "sure": true, "why": "a\nb"}`: `{"people":5,"sure":true,"when":"now","why":"a\nb"}`,
		`{"people": " 1e3 ", "sure": "yes", "when": ""}`:            `{"people":1e3,"sure":true}`,
		`{"people": 9007199254740993, "sure": true}`:                `{"people":9007199254740993,"sure":true}`,

		``:                               `people: is empty; "How many people" has to be filled in`,
		`{"people": true, "sure": true}`: `people: true is not a number`,
		`{"people": "1x", "sure": true}`: `people: "1x" is not a number`,
		`{"people": "null"}`:             `people: "null" is not a number`,
		`{"people": 1, "sure": false}`:   `sure: is empty; "sure" has to be filled in`,
		`{"people": 1, "sure": 1}`:       `sure: 1 is not true or false`,
		`{"people": 1, "sure": true, "when": "soon"}`: `when: "soon" is not one of now, tonight`,
		`{"people": 1, "sure": true, "why": ["x"]}`:   `why: ["x"] is not a string`,
		`{"people": 1, "sure": true, "how": 1}`:       `the approval form has no field "how"`,
		`{"people": 1} {}`:                            `"{\"people\": 1} {}" is not a JSON object`,
		`null`:                                        `people: is empty; "How many people" has to be filled in`,
	} {
		values, err := Values(form, given)
		var got string
		if err != nil {
			got = strings.TrimPrefix(strings.TrimPrefix(err.Error(), "values_json: "), "values_json.")
		} else if b, err := json.Marshal(values); err == nil {
			got = string(b)
		}
		if got != want {
			t.Errorf("%s\n got %s\nwant %s", given, got, want)
		}
	}
}
