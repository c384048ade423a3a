package openflows

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"slices"
	"strings"
	"testing"
	"time"
	"unicode/utf16"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

func TestParseTakesFilesAsPeopleSaveThem(t *testing.T) {
	want := &heddlev1.OpenFlow{
		Id: "a/1", Unique: "café", Path: new(""), Job: &heddlev1.Lease{Kind: "flow:sell", Args: []byte(`{"n":1}`)},
		State: &heddlev1.FlowState{Calls: []*heddlev1.Call{{Name: "pay", AtUs: 1<<53 + 1}}},
	}
	raw, err := Line(want)
	if err != nil {
		t.Fatal(err)
	}
	line := string(raw)
	var indented bytes.Buffer
	if err := json.Indent(&indented, raw, "", "  "); err != nil {
		t.Fatal(err)
	}
	inUTF16 := func(order binary.ByteOrder, text string) string {
		out, _ := binary.Append(nil, order, utf16.Encode([]rune(text)))
		return string(out)
	}
	for name, file := range map[string]string{
		"as written":           line + line,
		"CRLF and empty lines": "\r\n" + strings.ReplaceAll(line+"\n"+line, "\n", "\r\n"),
		"no last newline":      line + strings.TrimSpace(line),
		"joined, with marks":   "\uFEFF" + line + "\uFEFF" + line,
		"PowerShell":           inUTF16(binary.LittleEndian, "\uFEFF"+line+line),
		"UTF-16 without mark":  inUTF16(binary.BigEndian, line+line),
		"jq":                   indented.String() + indented.String(),
		"jq -s":                "[" + line + "," + line + "]",
		"a later release":      line + `{"later":1,` + line[1:],
	} {
		got, err := Parse([]byte(file))
		if err != nil || len(got) != 2 || !proto.Equal(got[0], want) || !proto.Equal(got[1], want) {
			t.Errorf("%s: %v, %v", name, got, err)
		}
	}
	for file, want := range map[string]string{
		"":                          "has no flows",
		"[]":                        "has no flows",
		"name,kind\n":               "line 1 is not",
		line + "\n" + line[:40]:     "line 3 is not",
		line + `{"heddle_job":"a"}`: `line 2 is not an exported flow: it needs "id"`,
		strings.Replace(line, `"name"`, `"place":1,"name"`, 1): `has "place" set to 1`,
	} {
		if _, err := Parse([]byte(file)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q", file, err, want)
		}
	}
}

func TestEachFindsARunThatAgainHasStartedMeanwhile(t *testing.T) {
	now := time.Now()
	run := func(id string, age time.Duration) *heddlev1.OpenFlow {
		return &heddlev1.OpenFlow{Id: id, Job: &heddlev1.Lease{CreatedUs: now.Add(-age).UnixMicro()}}
	}
	export := func(req *heddlev1.FlowServiceExportRequest) (*heddlev1.FlowServiceExportResponse, error) {
		page := &heddlev1.FlowServiceExportResponse{Now: timestamppb.New(now)}
		switch {
		case req.GetFilter().GetFrom() != nil:
			page.Flows = []*heddlev1.OpenFlow{run("continued", -time.Second), run("new", time.Second)}
		case req.GetPageToken() == "":
			page.Flows, page.NextPageToken = []*heddlev1.OpenFlow{run("new", time.Second)}, "next"
		default:
			page.Flows = []*heddlev1.OpenFlow{run("old", time.Hour)}
		}
		return page, nil
	}
	var got []string
	err := Each(export, nil, func(open *heddlev1.OpenFlow) error {
		got = append(got, open.GetId())
		return nil
	})
	if err != nil || !slices.Equal(got, []string{"new", "old", "continued"}) {
		t.Errorf("%v, %v", got, err)
	}
}
