package provider

import (
	"fmt"
	"strings"
	"testing"

	"terraform-provider-holdfast/internal/api"
)

const (
	clusterID   = "cl-0123456789abcdef"
	comparing   = "POST /v1/comparisons"
	exporting   = "GET /v1/clusters/" + clusterID + "/document"
	changing    = "PUT /v1/change"
	twoNodes    = `{"name":"shop","nodes":2}`
	lostTheRace = `412 {"code":"cluster-changed","detail":"Changed."}`
	unchanged   = `200 {"items":[{"id":"` + clusterID + `","result":"unchanged"}]}`
)

func step(key, destroys string) string {
	return fmt.Sprintf(`{"key":%q,"summary":%[1]q,"destroys":%q,"request":{"method":"PUT","path":"/v1/change","body":{}}}`, key, destroys)
}

func needing(steps ...string) string {
	return `200 {"items":[{"id":"` + clusterID + `","result":"change","changes":[` + strings.Join(steps, ",") + `]}]}`
}

// plannedUpdate refreshes a cluster and plans the steps. The returned function applies that plan while the API gives the comparisons.
func plannedUpdate(t *testing.T, steps ...string) (*session, func(comparisons ...string) string) {
	s := newSession(t, "holdfast_cluster", `{"id":"`+clusterID+`","name":"shop","nodes":3}`, script{
		"GET /v1/clusters/" + clusterID: {`200 {"id":"` + clusterID + `","name":"shop","status":"running"}`},
		"GET /v1/operations/op-1":       {`200 {"state":"succeeded"}`},
		exporting:                       {`200 {"document":{"name":"shop","nodes":3}}`},
		comparing:                       {needing(steps...)},
		changing:                        {`200 {}`},
	})
	s.expect(s.refresh(), "")
	plan, said := s.plan(twoNodes)
	s.expect(said, "")
	return s, func(comparisons ...string) string {
		s.respond(comparing, comparisons...)
		return s.apply(twoNodes, plan.PlannedState)
	}
}

func TestOnlyARemovalThatThePlanShowedIsRun(t *testing.T) {
	removal := step("nodes:2", "a node")
	s, apply := plannedUpdate(t, step("nodes:2", ""))
	s.expect(apply(needing(removal), unchanged), "that the plan did not have: nodes:2")
	s.expectCalls(changing, 0)

	s, apply = plannedUpdate(t, removal)
	s.expect(apply(needing(removal), unchanged), "")
	s.expectCalls(changing, 1)
}

func TestAPlanWithUnknownChangesAllowsNoRemoval(t *testing.T) {
	run, removal := clusterRun{id: "cl-1"}, api.Change{Key: "remove:shop-3", Destroys: "a node"}
	if err := run.check(api.Comparison{ID: "cl-1", Result: "change", Changes: []api.Change{removal}}); err == nil {
		t.Error("the removal was accepted")
	}
}

func TestTheLoserOfARaceDoesNotOverwriteTheWinner(t *testing.T) {
	window := step("window", "")
	s, apply := plannedUpdate(t, window)
	s.respond(changing, lostTheRace, `200 {}`)
	s.expect(apply(needing(window), needing(window), unchanged), "Somebody has changed it")
	s.expectCalls(changing, 1)

	// The winner's operation is already running, so the loser waits and gets no 412.
	s, apply = plannedUpdate(t, window)
	s.respond(exporting, `200 {"document":{"name":"shop","nodes":4}}`)
	s.expect(apply(`200 {"items":[{"busyWith":"op-1"}]}`, needing(window), unchanged), "Somebody has changed it")
	s.expectCalls(changing, 0)
}

func TestARunGoesOnAfterTheSameChangeOrANewUser(t *testing.T) {
	window, pool := step("window", ""), step("pool:off", "")
	s, apply := plannedUpdate(t, window, pool)
	s.respond(changing, lostTheRace, `200 {}`)
	s.expect(apply(needing(window, pool), needing(pool), unchanged), "")
	s.expectCalls(changing, 2)

	s, apply = plannedUpdate(t, window)
	s.respond(exporting, `200 {"document":{"name":"shop","nodes":3,"users":[{"name":"new"}]}}`)
	s.expect(apply(`200 {"items":[{"busyWith":"op-1"}]}`, needing(window), unchanged), "")
	s.expectCalls(changing, 1)
}

func TestAPlanThatKeepsChangingEndsTheRun(t *testing.T) {
	window := step("window", "")
	s, apply := plannedUpdate(t, window)
	s.respond(changing, `412 {"code":"plan-changed","detail":"The plan differs."}`)
	s.expect(apply(needing(window)), "The plan differs. (plan-changed)")
	s.expectCalls(changing, 7)
}

func TestADeploymentInDoubtSaysHowToImportIt(t *testing.T) {
	s := newSession(t, "holdfast_cluster", "null", script{
		comparing: {`200 {"items":[{"result":"create","changes":[` + step("deploy", "") + `]}]}`},
		changing:  {"504 gateway", `401 {"code":"unauthorized","detail":"Expired."}`},
	})
	plan, _ := s.plan(twoNodes)
	s.expect(s.apply(twoNodes, plan.PlannedState), "tofu import ADDRESS shop")
}

func TestARefusalSaysWhereAndWhatToDo(t *testing.T) {
	for refusal, wanted := range map[string]string{
		`{"field":"nodes","code":"consent-required","detail":"Down.","consent":"downtime"}`: `Down. (consent-required)` + "\n" + `Add "downtime" to allow.`,
		`{"field":"name","code":"quota-exceeded","detail":"Full."}`:                         "ERROR: Holdfast refuses the cluster shop: Full.",
		`{"field":"name","code":"invalid-name","detail":"Bad."}`:                            `ERROR at AttributeName("name"): Holdfast refuses name of`,
	} {
		s := newSession(t, "holdfast_cluster", "null", script{comparing: {`200 {"items":[{"result":"refused","refusals":[` + refusal + `]}]}`}})
		_, said := s.plan(twoNodes)
		s.expect(said, wanted)
	}
}
