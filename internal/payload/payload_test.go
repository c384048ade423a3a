package payload

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"regexp"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/protocol/bounds"
)

// suffix is a codec that appends its name.
type suffix string

func (s suffix) Name() string { return string(s) }

func (s suffix) Encode(_ context.Context, value []byte) ([]byte, error) {
	if s == "idle" {
		return nil, nil
	}
	return slices.Concat(value, []byte(s)), nil
}

func (s suffix) Decode(_ context.Context, encoded []byte) ([]byte, error) {
	value, ok := bytes.CutSuffix(encoded, []byte(s))
	if !ok {
		panic("another suffix")
	}
	return value, nil
}

// inClear has the fields that look as if they held payloads, and why codecs do not see them.
var inClear = map[string]string{
	"FlowState.published_sum":              "a hash of the stored form",
	"JobOptions.key_stamp":                 "made of ids and names",
	"JobOptions.started_by":                "an id",
	"LogChunk.lines":                       "logs stay in clear",
	"StoredLine.text":                      "logs stay in clear",
	"MosaicResponse.states":                "states of jobs",
	"TellResponse.followed":                "ids",
	"PeerServiceReplaceRequest.submission": "engines pass on what a client has encoded",
	"FlowTag.value":                        "tags stay in clear",
	"Field.value":                          "the engine shows forms",
	"Decision.values_json":                 "the engine checks decisions",
	"JobFilter.args":                       "the engine searches for it",
}

var payloadLikeName = regexp.MustCompile(`^(args|result|value|reply|payload|body)(_start|_text)?$|_json$`)

func mightHoldPayload(field protoreflect.FieldDescriptor) bool {
	if field.IsMap() {
		return field.MapValue().Kind() == protoreflect.BytesKind
	}
	if field.Message() != nil {
		return slices.Contains([]protoreflect.FullName{"google.protobuf.Any", "google.protobuf.Struct", "google.protobuf.Value"}, field.Message().FullName())
	}
	isBytes := field.Kind() == protoreflect.BytesKind && field.Name() != "workflow_id"
	return isBytes || field.Kind() == protoreflect.StringKind && payloadLikeName.MatchString(string(field.Name()))
}

func messagesOfAPI() (all []protoreflect.MessageType) {
	protoregistry.GlobalTypes.RangeMessages(func(message protoreflect.MessageType) bool {
		if message.Descriptor().ParentFile().Package() == "heddle.v1" {
			all = append(all, message)
		}
		return true
	})
	return all
}

func TestEveryFieldThatMightHoldAPayloadIsListed(t *testing.T) {
	listed := len(inClear)
	for _, names := range payloadFields {
		listed += len(names)
	}
	for _, message := range messagesOfAPI() {
		fields := message.Descriptor().Fields()
		for i := range fields.Len() {
			name := strings.TrimPrefix(string(fields.Get(i).FullName()), "heddle.v1.")
			if isPayloadField(fields.Get(i)) || inClear[name] != "" {
				listed--
			} else if mightHoldPayload(fields.Get(i)) {
				t.Errorf("%s might hold a payload; add it to payloadFields, or to inClear and docs/codecs.md", name)
			}
		}
	}
	if listed != 0 {
		t.Errorf("%d listed fields do not exist", listed)
	}
}

const markedValue = `"top secret"`

// eachWayToAPayload calls visit once for each path from a message to a payload, while only that payload is set.
func eachWayToAPayload(message protoreflect.Message, path string, visit func(path string)) {
	if step, ok := message.Interface().(*heddlev1.Step); ok {
		step.Result = []byte(markedValue)
		step.ResultJson = markedValue
		step.Size = int32(len(markedValue))
		visit(path + ".result")
		return
	}
	for _, field := range fieldsToVisit(message.Descriptor()) {
		path := path + "." + string(field.Name())
		switch {
		case field.IsMap():
			for _, name := range payloadHeaders {
				message.Mutable(field).Map().Set(protoreflect.ValueOfString(name).MapKey(), protoreflect.ValueOfString(markedValue))
			}
			visit(path)
		case field.IsList():
			eachWayToAPayload(message.Mutable(field).List().AppendMutable().Message(), path, visit)
		case field.Message() != nil:
			eachWayToAPayload(message.Mutable(field).Message(), path, visit)
		case field.Kind() == protoreflect.StringKind:
			message.Set(field, protoreflect.ValueOfString(markedValue))
			visit(path)
		default:
			message.Set(field, protoreflect.ValueOfBytes([]byte(markedValue)))
			visit(path)
		}
		message.Clear(field)
	}
}

func TestEveryPayloadOfEveryMessageIsEncodedAndDecoded(t *testing.T) {
	chain := Chain{suffix("a"), suffix("idle"), suffix("b")}
	paths := 0
	for _, messageType := range messagesOfAPI() {
		plain := messageType.New()
		eachWayToAPayload(plain, string(plain.Descriptor().Name()), func(path string) {
			paths++
			message, err := TransformCopy(t.Context(), plain.Interface(), chain.Encode)
			wire, _ := proto.Marshal(message)
			if err != nil || bytes.Contains(wire, []byte(markedValue)) || !errors.Is(CheckAllDecoded(t.Context(), message), ErrCodec) {
				t.Errorf("%s is not encoded: %v", path, err)
			}
			if err := TransformInPlace(t.Context(), message, chain.Decode); err != nil || !proto.Equal(message, plain.Interface()) {
				t.Errorf("%s comes back as %v: %v", path, message, err)
			}
		})
	}
	t.Logf("%d paths", paths)
	if paths < len(payloadFields) {
		t.Error("there are too few")
	}
}

// No interceptor sees the calls of workers. A new way for payloads there needs code in sdk/internal/worker.
func TestWorkersKnowAllTheirPayloads(t *testing.T) {
	want := []string{
		"LastResultResponse.result", "PollResponse.leases", "PollResponse.states", "ReadCallsResponse.others", "ReadCallsResponse.state",
		"ReadResultsResponse.results", "ReadStepsResponse.jobs", "ReadStepsResponse.steps",
		"ReportRequest.reports", "StoreCallsRequest.rounds", "StoreStepsRequest.steps", "StoreStepsResponse.earlier",
	}
	var got []string
	methods := heddlev1.File_heddle_v1_worker_proto.Services().ByName("WorkerService").Methods()
	for i := range methods.Len() {
		for _, field := range slices.Concat(fieldsToVisit(methods.Get(i).Input()), fieldsToVisit(methods.Get(i).Output())) {
			got = append(got, strings.TrimPrefix(string(field.FullName()), "heddle.v1."))
		}
	}
	slices.Sort(got)
	if !slices.Equal(got, want) {
		t.Errorf("workers send and get payloads in %v, but apply their codecs to %v", got, want)
	}
}

func TestALongRowKeepsToTheSizeOfHeaders(t *testing.T) {
	chain := Chain{suffix("a")}
	plain := &heddlev1.JobOptions{Headers: SplitHeader(payloadHeaders[0], strings.Repeat("ä", bounds.HeaderValue))}
	options, err := TransformCopy(t.Context(), plain, chain.Encode)
	if err != nil || len(options.GetHeaders()) != 3 {
		t.Fatalf("%d headers, %v", len(options.GetHeaders()), err)
	}
	if err := TransformInPlace(t.Context(), options, chain.Decode); err != nil || !proto.Equal(options, plain) {
		t.Errorf("%d headers, %v", len(options.GetHeaders()), err)
	}
}

func TestAnEncodedPayloadIsNeverTakenForAValue(t *testing.T) {
	stored, _ := Chain{suffix("a")}.Encode(t.Context(), []byte(markedValue))
	for _, into := range []any{new(struct{ A int }), new(map[string]any), new(string), new(int), new([]string), new([]int), new([]struct{}), new([]byte)} {
		if json.Unmarshal(stored, into) == nil {
			t.Errorf("a program without codecs would read it into a %T", into)
		}
	}
	for _, chain := range []Chain{{suffix("a")}, {suffix("idle")}} {
		twice, _ := chain.Encode(t.Context(), stored)
		if got, err := chain.Decode(t.Context(), twice); err != nil || !bytes.Equal(got, stored) {
			t.Errorf("passed in as data, it comes back as %s, %v", got, err)
		}
	}
}

func TestAListOfWordsIsNeverTakenForAnEncodedPayload(t *testing.T) {
	for _, words := range []string{`["heddle_codec"]`, `["heddle_codec","1"]`, `["heddle_codec","unreadable","x"]`} {
		for _, chain := range []Chain{nil, {suffix("a")}} {
			stored, encodeErr := chain.Encode(t.Context(), []byte(words))
			got, decodeErr := chain.Decode(t.Context(), stored)
			if err := errors.Join(encodeErr, decodeErr, CheckDecoded(got)); err != nil || string(got) != words {
				t.Errorf("with the codecs %v, %s comes back as %s, %v", chain, words, got, err)
			}
		}
	}
}

func TestBadPayloadsAndChains(t *testing.T) {
	for rest, says := range map[string]string{
		`1,["a"],"MW`: "damaged", `1,["a"]]`: "damaged", `2,["a"],"MWE="]`: "later release", `1,["b"],"MWE="]`: `the codec "b"`,
		`1,["a"],"MQ=="]`: "panic: another suffix", `1,["a"],"YQ=="]`: "to an empty value",
	} {
		standIn, _ := Chain{suffix("a")}.DecodeOrStandIn(t.Context(), []byte(`["heddle_codec",`+rest))
		if err := CheckDecoded(standIn); !errors.Is(err, ErrCodec) || !strings.Contains(err.Error(), says) {
			t.Errorf("%s: %v", rest, err)
		}
	}
	for says, codecs := range map[string][]Codec{
		"nil": {nil}, "must be 1 to 64": {suffix(`"`)}, "once": {suffix("a"), suffix("a")}, "unencrypted": {suffix(LargeValuesName), suffix(EncryptionName)},
	} {
		if _, err := NewChain(codecs); err == nil || !strings.Contains(err.Error(), says) {
			t.Errorf("%v: %v", codecs, err)
		}
	}
}
