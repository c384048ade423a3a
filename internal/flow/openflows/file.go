package openflows

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"

	"google.golang.org/protobuf/encoding/protojson"

	"github.com/heddle-io/heddle/internal/flow"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/text/textfile"
)

// Line returns the line of a file for one flow, with its newline. Each line stands alone, so people can join and
// thin out files.
func Line(open *heddlev1.OpenFlow) ([]byte, error) {
	text, err := protojson.Marshal(open)
	if err != nil {
		return nil, fmt.Errorf("encode flow %s: %w", open.GetId(), err)
	}
	var line bytes.Buffer
	err = json.Compact(&line, text) // protojson varies its spaces
	return append(line.Bytes(), '\n'), err
}

// Parse returns the flows in a file. It also takes what editors, PowerShell and jq make of one: UTF-16, byte order
// marks, indented flows, and arrays of them.
func Parse(file []byte) ([]*heddlev1.OpenFlow, error) {
	text := textfile.AsUTF8(file)
	var all []*heddlev1.OpenFlow
	for decoder := json.NewDecoder(bytes.NewReader(text)); ; {
		rest := bytes.TrimLeft(text[decoder.InputOffset():], " \t\r\n")
		var value json.RawMessage
		err := decoder.Decode(&value)
		if errors.Is(err, io.EOF) {
			break
		}
		var flows []*heddlev1.OpenFlow
		if err == nil {
			flows, err = parseValue(value)
		}
		if err != nil {
			line := 1 + bytes.Count(text[:len(text)-len(rest)], []byte("\n"))
			return nil, fmt.Errorf(`line %d is not an exported flow: %w; write the file with "heddle export --flows"`, line, err)
		}
		all = append(all, flows...)
	}
	if len(all) == 0 {
		return nil, errors.New(`the file has no flows, so it would test nothing; write it with "heddle export --flows" while some are open`)
	}
	return all, nil
}

// parseValue reads a flow, or an array of flows.
func parseValue(value json.RawMessage) ([]*heddlev1.OpenFlow, error) {
	items := []json.RawMessage{value}
	if value[0] == '[' {
		items = nil
		if err := json.Unmarshal(value, &items); err != nil {
			return nil, err
		}
	}
	flows := make([]*heddlev1.OpenFlow, len(items))
	for i, item := range items {
		flows[i] = &heddlev1.OpenFlow{}
		// A later release may have written it. A worker ignores what it does not know of a round, too.
		if err := (protojson.UnmarshalOptions{DiscardUnknown: true}).Unmarshal(item, flows[i]); err != nil {
			return nil, err
		}
		if err := check(flows[i]); err != nil {
			return nil, err
		}
	}
	return flows, nil
}

// check refuses what an engine never sends, and a round would trip over.
func check(open *heddlev1.OpenFlow) error {
	if open.GetId() == "" || open.GetState() == nil || !strings.HasPrefix(open.GetJob().GetKind(), flow.Prefix) {
		return fmt.Errorf(`it needs "id", "state" and a "job" whose kind begins with %q`, flow.Prefix)
	}
	for place, c := range open.GetState().GetCalls() {
		if int(c.GetPlace()) != place {
			return fmt.Errorf("the call %q has \"place\" set to %d, but is at position %d in the file's list of calls; the two numbers must match", c.GetName(), c.GetPlace(), place)
		}
	}
	return nil
}
