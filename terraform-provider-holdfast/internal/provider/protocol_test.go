package provider

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"

	"github.com/hashicorp/terraform-plugin-framework/providerserver"
	"github.com/hashicorp/terraform-plugin-go/tfprotov6"
	"github.com/hashicorp/terraform-plugin-go/tftypes"
)

// script has the responses of each route, as "STATUS BODY". The last one is repeated.
type script map[string][]string

// session calls one resource of the provider as OpenTofu does, with a scripted API behind it.
type session struct {
	t        *testing.T
	server   tfprotov6.ProviderServer
	resource string
	kind     tftypes.Type
	state    *tfprotov6.DynamicValue
	private  []byte

	lock   sync.Mutex
	script script
	calls  map[string]int
}

// newSession takes the state as JSON.
func newSession(t *testing.T, resource, state string, responses script) *session {
	s := &session{t: t, server: providerserver.NewProtocol6(New())(), resource: resource, state: fromText(state), script: responses, calls: map[string]int{}}
	api := httptest.NewServer(s)
	t.Cleanup(api.Close)
	t.Setenv("NODE_EXTRA_CA_CERTS", "")
	schemas, err := s.server.GetProviderSchema(t.Context(), &tfprotov6.GetProviderSchemaRequest{})
	must(err)
	s.kind = schemas.ResourceSchemas[resource].ValueType()
	settings := fromText(fmt.Sprintf(`{"url":%q,"token":"hf_abc","timeout":"20s"}`, api.URL))
	resp, err := s.server.ConfigureProvider(t.Context(), &tfprotov6.ConfigureProviderRequest{Config: settings})
	must(err)
	s.expect(textOf(resp.Diagnostics), "")
	return s
}

func (s *session) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	s.lock.Lock()
	defer s.lock.Unlock()
	route := r.Method + " " + r.URL.Path
	s.calls[route]++
	responses := s.script[route]
	if len(responses) == 0 {
		responses = []string{`404 {"code":"not-scripted","detail":"` + route + `"}`}
	} else if len(responses) > 1 {
		s.script[route] = responses[1:]
	}
	var status int
	_, err := fmt.Sscan(responses[0], &status)
	must(err)
	w.WriteHeader(status)
	fmt.Fprint(w, responses[0][4:])
}

func (s *session) respond(route string, responses ...string) {
	s.lock.Lock()
	defer s.lock.Unlock()
	s.script[route] = responses
}

func (s *session) expectCalls(route string, wanted int) {
	s.t.Helper()
	s.lock.Lock()
	defer s.lock.Unlock()
	if s.calls[route] != wanted {
		s.t.Errorf("%s was called %d times, wanted %d", route, s.calls[route], wanted)
	}
}

// expect takes "" to mean no error.
func (s *session) expect(said, wanted string) {
	s.t.Helper()
	if !strings.Contains(said, wanted) || wanted == "" && strings.Contains(said, "ERROR") {
		s.t.Errorf("wanted %q, got %q", wanted, said)
	}
}

func fromText(json string) *tfprotov6.DynamicValue {
	return &tfprotov6.DynamicValue{JSON: []byte(json)}
}

func textOf(diagnostics []*tfprotov6.Diagnostic) (text string) {
	for _, each := range diagnostics {
		at := ""
		if each.Attribute != nil {
			at = " at " + each.Attribute.String()
		}
		text += fmt.Sprintf("%s%s: %s: %s\n", each.Severity, at, each.Summary, each.Detail)
	}
	return text
}

func (s *session) values(object *tfprotov6.DynamicValue) values {
	value, err := object.Unmarshal(s.kind)
	must(err)
	return valuesOf(value)
}

func (s *session) refresh() string {
	resp, err := s.server.ReadResource(s.t.Context(), &tfprotov6.ReadResourceRequest{TypeName: s.resource, CurrentState: s.state, Private: s.private})
	must(err)
	s.state, s.private = resp.NewState, resp.Private
	return textOf(resp.Diagnostics)
}

func (s *session) plan(config string) (*tfprotov6.PlanResourceChangeResponse, string) {
	resp, err := s.server.PlanResourceChange(s.t.Context(), &tfprotov6.PlanResourceChangeRequest{
		TypeName: s.resource, PriorState: s.state, PriorPrivate: s.private, Config: fromText(config), ProposedNewState: fromText(config),
	})
	must(err)
	return resp, textOf(resp.Diagnostics)
}

func (s *session) apply(config string, planned *tfprotov6.DynamicValue) string {
	resp, err := s.server.ApplyResourceChange(s.t.Context(), &tfprotov6.ApplyResourceChangeRequest{
		TypeName: s.resource, PriorState: s.state, PlannedPrivate: s.private, Config: fromText(config), PlannedState: planned,
	})
	must(err)
	return textOf(resp.Diagnostics)
}
