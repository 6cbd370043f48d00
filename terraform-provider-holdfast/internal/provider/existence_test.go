package provider

import "testing"

const noStream = `404 {"code":"unknown-stream"}`

func TestAHostThatTheAPIDoesNotKnowStaysInTheState(t *testing.T) {
	const host = `{"id":"db-22","address":"db","port":22,"user":"root"`
	s := newSession(t, "holdfast_host", host+"}", script{
		"GET /v1/hosts":            {`200 {"items":[]}`},
		"GET /v1/facts/host-db-22": {noStream},
		"DELETE /v1/hosts/db-22":   {`404 {"code":"unknown-host"}`},
	})
	_, said := s.plan(host + `,"secrets_wo_version":2,"private_key_wo":"key"}`)
	for _, each := range []string{said, s.apply("null", fromText("null")), s.refresh()} {
		s.expect(each, "tofu state rm ADDRESS")
	}
	s.expect(s.values(s.state).text("id"), "db-22")
}

func TestAnAccountThatTheAPIDoesNotKnowStaysInTheState(t *testing.T) {
	const unknown = `404 {"code":"unknown-account"}`
	const account = `{"id":"ca-1","name":"main","provider_name":"hetzner","project":"default"`
	s := newSession(t, "holdfast_cloud_account", account+"}", script{
		"GET /v1/session":                {`200 {"project":"default"}`},
		"GET /v1/cloud-accounts/ca-1":    {unknown},
		"GET /v1/facts/accounts-default": {noStream},
		"DELETE /v1/cloud-accounts/ca-1": {unknown},
	})
	rotated := account + `,"secrets_wo_version":2`
	for _, each := range []string{s.apply(rotated+`,"token_wo":"token"}`, fromText(rotated+"}")), s.apply("null", fromText("null")), s.refresh()} {
		s.expect(each, "tofu state rm ADDRESS")
	}
	s.expectCalls("POST /v1/cloud-accounts/ca-1/rotate", 0)
	s.expect(s.values(s.state).text("id"), "ca-1")
}

func TestARemovedHostOrAccountIsToldFromOneOfAnotherInstallation(t *testing.T) {
	const first, other = `200 {"items":[{"at":"2026-01-01T00:00:00Z"}]}`, `200 {"items":[{"at":"2026-02-02T00:00:00Z"}]}`
	const forbidden = `403 {"code":"forbidden"}`
	for _, kind := range []struct{ resource, state, route, found, missing, facts string }{
		{"holdfast_host", `{"id":"db-22"}`, "GET /v1/hosts", `200 {"items":[{"id":"db-22"}]}`, `200 {"items":[]}`, "GET /v1/facts/host-db-22"},
		{"holdfast_cloud_account", `{"id":"a","project":"p"}`, "GET /v1/cloud-accounts/a", "200 {}", `404 {"code":"unknown-account"}`, "GET /v1/facts/accounts-p"},
	} {
		for _, then := range []struct {
			response, facts, said string
			isKept                bool
		}{
			{kind.missing, first, "", false},
			{kind.missing, other, "The state has it from another installation", true},
			{kind.missing, noStream, "The state has it from another installation", true},
			{kind.missing, forbidden, "It was removed, or", true},
			{kind.found, other, "The state has it from another installation", true},
			{kind.found, forbidden, "", true},
		} {
			s := newSession(t, kind.resource, kind.state, script{
				"GET /v1/session": {`200 {"project":"p"}`}, kind.route: {kind.found, then.response}, kind.facts: {first, then.facts},
			})
			s.expect(s.refresh(), "")
			s.expect(s.refresh(), then.said)
			if s.values(s.state).has("id") != then.isKept {
				t.Errorf("%s with %v: the state is %v", kind.resource, then, s.values(s.state))
			}
		}
	}
}

func TestCreatingAUserOrADatabaseThatExistsFailsInThePlan(t *testing.T) {
	for _, kind := range []string{"user", "database"} {
		for response, wanted := range map[string]string{
			`200 {"items":[{"name":"orders"}]}`:                      "ERROR at AttributeName(\"name\"): Cannot create the " + kind + " orders: It already exists",
			`200 {"items":[{"name":"orders_old"}]}`:                  "",
			`409 {"code":"cluster-not-running","detail":"Stopped."}`: "WARNING: Cannot check whether the " + kind + " orders exists",
		} {
			s := newSession(t, "holdfast_"+kind, "null", script{"GET /v1/clusters/" + clusterID + "/" + kind + "s": {response}})
			_, said := s.plan(`{"cluster_id":"` + clusterID + `","name":"orders"}`)
			s.expect(said, wanted)
		}
	}
}
