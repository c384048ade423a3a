package api

import (
	"bytes"
	"encoding/base64"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"github.com/heddle-io/heddle/engine"
	"github.com/heddle-io/heddle/engine/access"
	"github.com/heddle-io/heddle/engine/api"
	"github.com/heddle-io/heddle/internal/test/await"
	"github.com/heddle-io/heddle/internal/test/enginetest"
	"github.com/heddle-io/heddle/test/harness"
)

// teamTokens has every role with every sort of scope that it can have: a name, a role, and the scope. The name is also the secret.
var teamTokens = []string{
	"admin admin", "operator operator", "viewer viewer", "worker worker", "web submitter", "both worker+submitter",
	"shop-operator operator queues=shop,shop_*", "shop-viewer viewer queues=shop", "shop-worker worker queues=shop",
	"shop-web submitter queues=shop", "shop-both worker+submitter queues=shop",
	"acme-operator operator tenant=acme", "acme-viewer viewer queues=shop tenant=acme", "acme-web submitter tenant=acme",
	"expired admin expires=2020-01-01",
}

// teams is a leader and a follower that several teams share.
type teams struct {
	leader, follower, file string
	tokens                 []access.Token
}

func startTeams(t *testing.T) *teams {
	t.Helper()
	c := &teams{file: filepath.Join(t.TempDir(), "tokens")}
	c.writeTokens(t, teamTokens...)
	r := harness.NewCluster(t, func(config *engine.Config) {
		config.Tokens, config.ClusterSecret, config.PublicURL = c.file, "between us nodes", "https://heddle.example.com"
	}, "a", "b", "c")
	r.Start("a", "b", "c")
	c.leader, c.follower = r.URL(r.Leader()), r.URL(r.Follower())
	await.Until(t, "the engines take the runs of submitters", func() bool {
		return !strings.Contains(holder{t, c.follower, "web"}.call("WorkflowService/Submit", `{"submissions": [{"job": {"kind": "k"}}]}`), "code")
	})
	return c
}

func (c *teams) writeTokens(t *testing.T, tokens ...string) {
	t.Helper()
	var text []byte
	for _, token := range tokens {
		words := strings.Fields(token)
		text = fmt.Appendf(text, "%s %s sha256:%x %s\n", words[0], words[1], access.Hash(words[0]), strings.Join(words[2:], " "))
	}
	c.tokens, _ = access.ParseTokens(text) // the engines report the faults
	if err := os.WriteFile(c.file+".new", text, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Rename(c.file+".new", c.file); err != nil {
		t.Fatal(err)
	}
}

// holder calls one engine with one token.
type holder struct {
	t         *testing.T
	url, name string
}

func descriptorOf(method string) protoreflect.MethodDescriptor {
	d, _ := protoregistry.GlobalFiles.FindDescriptorByName(protoreflect.FullName("heddle.v1." + strings.ReplaceAll(method, "/", ".")))
	return d.(protoreflect.MethodDescriptor)
}

func (h holder) send(verb, path, contentType string, body []byte) *http.Response {
	h.t.Helper()
	req, _ := http.NewRequestWithContext(h.t.Context(), verb, h.url+path, bytes.NewReader(body))
	req.Header.Set("Content-Type", contentType)
	req.Header.Set("Authorization", "Bearer "+h.name)
	res, err := (&http.Client{Timeout: time.Minute}).Do(req)
	if err != nil {
		h.t.Fatal(err)
	}
	return res
}

// open starts a stream, with a message for each line.
func (h holder) open(method, lines string) io.ReadCloser {
	var body []byte
	for line := range strings.Lines(lines) {
		body = append(binary.BigEndian.AppendUint32(append(body, 0), uint32(len(line))), line...)
	}
	return h.send(http.MethodPost, "/heddle.v1."+method, "application/connect+json", body).Body
}

// call returns the response, or the first message of a stream, as compact JSON.
func (h holder) call(method, format string, args ...any) string {
	h.t.Helper()
	request := fmt.Sprintf(format, args...)
	var body io.ReadCloser
	if d := descriptorOf(method); d.IsStreamingClient() || d.IsStreamingServer() {
		body = h.open(method, request)
		defer body.Close()
		_, _ = io.CopyN(io.Discard, body, 5) // the header of the envelope
	} else {
		res := h.send(http.MethodPost, "/heddle.v1."+method, "application/json", []byte(request))
		defer res.Body.Close()
		body = res.Body
	}
	var response json.RawMessage
	if err := json.NewDecoder(body).Decode(&response); err != nil {
		h.t.Fatalf("%s by %s: %v", method, h.name, err)
	}
	compact, _ := json.Marshal(response)
	return string(compact)
}

// gets fails unless the response has a text.
func (h holder) gets(want, method, format string, args ...any) string {
	h.t.Helper()
	got := h.call(method, format, args...)
	if !strings.Contains(got, want) {
		h.t.Errorf("%s by %s of %s:\n%s, want %s", method, h.name, fmt.Sprintf(format, args...), got, want)
	}
	return got
}

// submits sends one submission with these fields, and returns the id in its result.
func (h holder) submits(want, fields string, args ...any) string {
	h.t.Helper()
	return fieldOf(h.gets(want, "WorkflowService/Submit", `{"submissions": [{`+fields+`}]}`, args...), "id")
}

// fieldOf returns the first string with a name in compact JSON.
func fieldOf(response, name string) string {
	_, rest, _ := strings.Cut(response, `"`+name+`":"`)
	value, _, _ := strings.Cut(rest, `"`)
	return value
}

const (
	isDenied  = `"code":"permission_denied"`
	isCreated = `"created":true`
)

// teamRun is a flow whose unique key is its id.
type teamRun struct{ id, queue, tenant string }

func (h holder) startRun(queue, tenant string) teamRun {
	id := enginetest.NewID()
	h.submits(isCreated, `"id": %[1]q, "unique": %[1]q, "flow": {"kind": "f", "queue": %q, "tenant": %q}`, id, queue, tenant)
	return teamRun{id, queue, tenant}
}

// requestAbout returns a request that names a run or its queue, if the method has a field for that, and does not wait.
func requestAbout(method string, run teamRun) string {
	id := uuid.MustParse(run.id)
	request, isSpecial := map[string]string{
		"WorkflowService/Submit":       `{"submissions": [{"unique": "RUN", "flow": {"kind": "f", "queue": "shop"}}]}`,
		"WorkflowService/SubmitStream": `{"header": {"id": "RUN"}}`,
		"WorkflowService/AppendPart":   `{"workflowId": "RUN", "uploadId": "RUN", "nodes": [{"job": {"kind": "k", "queue": "QUEUE"}}]}`,
		"WorkflowService/Find":         `{"unique": "RUN"}`,
		"WorkflowService/Post":         `{"workflowId": "RUN", "signal": "s"}`,
		"WorkflowService/Wait":         `{"workflowId": "RUN", "timeout": "0.001s"}`,
		"WorkflowService/WaitMany":     `{"runs": [{"workflowId": "BYTES"}], "timeout": "0.001s"}`,
		"OperationService/Plan":        `{"commands": [{"cancel": {"workflowId": "RUN"}}]}`,
		"OperationService/Count":       `{"selection": {"ids": ["RUN"]}}`,
		"OperationService/Start":       `{"selection": {"filter": {"workflowId": "RUN"}}}`,
		"JobService/Groups":            `{"by": "queue", "filter": {"id": "RUN"}}`,
		"FlowService/Export":           `{"filter": {"workflowId": "RUN"}}`,
		"LiveService/Look":             `{"view": {"workflowId": "RUN"}}`,
		"LiveService/Watch":            `{"view": {"workflowId": "RUN"}}`,
		"WorkflowService/FindIds":      `{"prefix": "RUN"}`,
		"WorkerService/Poll":           `{"queues": [{"queue": "QUEUE"}]}`,
		"FlowService/DropMessages":     `{"messages": {"id": "RUN"}}`,
		"FlowService/RedirectMessages": `{"messages": {"id": "RUN"}}`,
		"ClusterService/Status":        `{"here": true}`,
		"ClusterService/Transfer":      `{"to": "no such engine"}`,
		"AccessService/Login":          `{"token": "viewer"}`,
	}[method]
	switch fields := descriptorOf(method).Input().Fields(); {
	case isSpecial:
	case fields.ByName("workflow_id") != nil:
		request = `{"workflowId": "RUN"}`
	case fields.ByName("id") != nil:
		request = `{"id": "RUN"}`
	case fields.ByName("queue") != nil:
		request = `{"queue": "QUEUE"}`
	default:
		request = `{}`
	}
	return strings.NewReplacer("RUN", run.id, "QUEUE", run.queue, "BYTES", base64.StdEncoding.EncodeToString(id[:])).Replace(request)
}

// passesForForeignWork lists by hand what a restricted caller is not refused, although its request is about another team.
func passesForForeignWork(method string, caller access.Caller) bool {
	if slices.Contains([]string{"WorkerService/Poll", "WorkflowService/Results", "WorkflowService/ListResults", "ApprovalService/Link"}, method) {
		return caller.Role == access.SubmittingWorker && caller.Scope.IsZero() // like any worker without a scope
	}
	leavesItOut := []string{
		"WorkflowService/FindIds", "QueueService/List", "WorkflowService/List", "ApprovalService/List", "FlowService/Standings",
		"OperationService/List", "OperationService/Get", "OperationService/Stop",
	}
	if slices.Contains(leavesItOut, method) {
		return true
	}
	// TestATeamGetsThroughADay names the schedules, kinds and workers of another team.
	namesNoWork := []string{"AccessService/", "WorkerService/", "ApprovalService/Open", "ApprovalService/Answer", "ClusterService/Status", "LimitService/List",
		"ScheduleService/", "KindService/", "SessionService/", "WorkflowService/FindRows", "WorkflowService/HoldRows"}
	return slices.ContainsFunc(namesNoWork, func(prefix string) bool { return strings.HasPrefix(method, prefix) })
}

// walkMethods calls every method of the table with every token: about a run of its own, and about that of another team.
func (c *teams) walkMethods(t *testing.T, url string) {
	admin := holder{t, url, "admin"}
	foreign := admin.startRun("billing", "globex")
	for _, token := range c.tokens {
		h := holder{t, url, token.Name}
		caller := access.Caller{Name: token.Name, Role: token.Role, Scope: token.Scope}
		if token.HasExpired(time.Now()) {
			caller.Role = access.Nobody
		}
		submitter := admin
		if caller.Role == access.Submitter || caller.Role == access.SubmittingWorker {
			submitter = h
		}
		own := submitter.startRun("shop", "acme")
		for path, admitted := range api.MethodsFor(caller) {
			method := strings.TrimPrefix(path, "/heddle.v1.")
			check := func(run teamRun, allowed bool) {
				got := h.call(method, "%s", requestAbout(method, run))
				if run == foreign && !strings.Contains(got, `"code"`) && (strings.Contains(got, run.id) || strings.Contains(got, run.queue)) {
					t.Errorf("%s shows %s the work of another team: %s", method, token.Name, got)
				}
				refused := strings.Contains(got, isDenied) || strings.Contains(got, `"code":"unauthenticated"`)
				explained := strings.Contains(got, token.Name) || strings.Contains(got, "only nodes") || strings.Contains(got, "needs the role")
				if refused == allowed || refused && !explained || strings.Contains(got, `"code":"internal"`) {
					t.Errorf("%s by %s in %s: %s; want allowed: %v", method, token.Name, run.queue, got, allowed)
				}
			}
			lacksLease := strings.HasPrefix(method, "WorkflowService/Append") && !caller.Role.Includes(access.Operator)
			check(own, admitted && !lacksLease)
			if caller.IsRestricted() {
				check(foreign, admitted && passesForForeignWork(method, caller))
			}
			if admitted && method == "WorkflowService/Cancel" {
				own = submitter.startRun("shop", "acme")
			}
		}
		res := h.send(http.MethodGet, "/metrics", "", nil)
		res.Body.Close()
		if allowed := caller.Role.Includes(access.Viewer) && caller.Scope.IsZero(); allowed != (res.StatusCode == http.StatusOK) {
			t.Errorf("/metrics for %s: %s", token.Name, res.Status)
		}
	}
	admin.gets("{}", "QueueService/Resume", `{"queue": "shop"}`)
}

func TestTeamsShareACluster(t *testing.T) {
	t.Parallel()
	c := startTeams(t)
	for where, url := range map[string]string{"leader": c.leader, "follower": c.follower} {
		for name, test := range map[string]func(*testing.T, string){
			"every method": c.walkMethods, "new jobs": testNewJobsStayInScope, "keys and ids": testKeysAndIDsOfOthers,
			"mixed runs": testRunsOfSeveralTeams, "workers": testWorkersStayInScope, "sdk": testSDKWithRestrictedTokens,
			"waits for many": testWaitManyWithForeignRuns, "moves": testMovesStayInScope,
		} {
			t.Run(name+" at the "+where, func(t *testing.T) { test(t, url) })
		}
	}
	t.Run("open calls", c.testOpenCallsEnd)
}
