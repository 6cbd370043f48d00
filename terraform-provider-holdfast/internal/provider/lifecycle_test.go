package provider

import (
	"encoding/json"
	"testing"
)

const (
	reading  = "GET /v1/clusters/" + clusterID
	running  = `200 {"id":"` + clusterID + `","name":"shop","status":"running"}`
	database = `{"id":"` + clusterID + `/orders","cluster_id":"` + clusterID + `","name":"orders","deletion_protection":false}`
	listed   = `200 {"items":[{"name":"orders"}]}`
)

func jsonOf(object values, name string) string {
	encoded, err := json.Marshal(toJSON(object[name]))
	must(err)
	return string(encoded)
}

func TestARefreshFollowsAnUndeletedCluster(t *testing.T) {
	for resource, state := range map[string]string{"holdfast_cluster": `{"id":"` + clusterID + `","name":"shop"}`, "holdfast_database": database} {
		s := newSession(t, resource, state, script{
			reading:                           {`200 {"status":"deleted","requestedAt":"1","undeletedAs":"cl-2"}`},
			"GET /v1/clusters/cl-2":           {`200 {"id":"cl-2","status":"running","requestedAt":"2"}`},
			"GET /v1/clusters/cl-2/document":  {`200 {"document":{"name":"shop"}}`},
			"GET /v1/clusters/cl-2/databases": {listed},
		})
		s.expect(s.refresh()+s.refresh(), "")
		s.expect(s.values(s.state).text("id"), "cl-2")
	}
}

func TestAPlanShowsNoRemovalOfWhatIsLeftAlone(t *testing.T) {
	const bucket = `{"repositories":[{"kind":"s3","url":"a","region":"r","every":"1d"}]}`
	for _, each := range []struct{ name, prior, config, planned string }{
		{"window", `{"day":"monday","time_zone":"CET"}`, `{"day":"sunday"}`, `{"day":"sunday","timeZone":"CET"}`},
		{"window", `{"day":"monday"}`, `{}`, `{}`},
		{"backup_retention", `{"days":7,"yearly":10}`, `{"days":14}`, `{"days":14,"yearly":10}`},
		{"backup_retention", `{"days":7}`, `{}`, `{}`},
		{"second_repository", `{"kind":"s3","url":"a","region":"r"}`, `{"kind":"s3","url":"b"}`, `{"kind":"s3","url":"b"}`},
		{"second_repository", `{"kind":"s3","url":"a"}`, `{"kind":"s3","region":"r"}`, `{"kind":"s3","region":"r","url":"a"}`},
		{"second_repository", `{"kind":"s3","url":"a"}`, `{}`, `{}`},
		{"cdc", `{"slots":[{"name":"a"}]}`, `{"publications":[{"name":"b"}]}`, `{"publications":[{"name":"b"}],"slots":[{"name":"a"}]}`},
		{"backups", bucket, `{"repositories":[{"kind":"s3","every":"2d"}]}`, `[{"every":"2d","kind":"s3","region":"r","url":"a"}]`},
		{"backups", bucket, `{"repositories":[{"kind":"local"},{"kind":"s3","url":"b"}]}`, `[{"kind":"local"},{"every":"1d","kind":"s3","url":"b"}]`},
	} {
		field := `"name":"shop","` + each.name + `":`
		s := newSession(t, "holdfast_cluster", `{"id":"`+clusterID+`",`+field+each.prior+"}", script{comparing: {needing(step("change", ""))}})
		plan, said := s.plan("{" + field + each.config + "}")
		s.expect(said, "")
		s.expect(jsonOf(s.values(plan.PlannedState), each.name), each.planned)
	}
}

func TestARefreshAdoptsNothingThatNoApplyRemoves(t *testing.T) {
	state := `{"id":"` + clusterID + `","name":"shop","extensions":["a","b"],"backups":{"repositories":[{"kind":"s3","every":"1d"}]}}`
	s := newSession(t, "holdfast_cluster", state, script{
		reading:   {running},
		exporting: {`200 {"document":{"extensions":["a","c"],"backups":{"repositories":[{"kind":"local"},{"kind":"s3","every":"2d"}]}}}`},
		comparing: {needing(step("change", ""))},
	})
	s.expect(s.refresh(), "")
	s.expect(jsonOf(s.values(s.state), "extensions"), `["a"]`)
	s.expect(jsonOf(s.values(s.state), "backups"), `[{"every":"2d","kind":"s3"}]`)
}

func TestNoPlanShowsTheDropOfASlotOrPublication(t *testing.T) {
	const prior = `{"slots":[{"name":"a","database":"other"}],"publications":[{"name":"p","database":"app"}]}`
	for config, wanted := range map[string]string{
		`{"slots":[{"name":"b"}]}`:                           "cdc drop-slot shop --slot a",
		`{"slots":[{"name":"b"},{"name":"a"}]}`:              "",
		`{"publications":[{"name":"p"},{"name":"q"}]}`:       "",
		`{"publications":[{"name":"p","database":"other"}]}`: "cdc disable shop",
	} {
		s := newSession(t, "holdfast_cluster", `{"id":"`+clusterID+`","name":"shop","cdc":`+prior+"}", script{comparing: {needing(step("change", ""))}})
		_, said := s.plan(`{"name":"shop","cdc":` + config + "}")
		s.expect(said, wanted)
	}
}

func TestARefreshForgetsADroppedSlotAndAdoptsNoOther(t *testing.T) {
	s := newSession(t, "holdfast_cluster", `{"id":"`+clusterID+`","name":"shop","cdc":{"slots":[{"name":"a"},{"name":"b"}]}}`, script{
		reading:   {running},
		exporting: {`200 {"document":{"cdc":{"publications":[{"name":"p"}],"slots":[{"name":"a","plugin":"pgoutput"},{"name":"c"}]}}}`},
		comparing: {needing(step("change", ""))},
	})
	s.expect(s.refresh(), "")
	s.expect(jsonOf(s.values(s.state), "cdc"), `{"slots":[{"name":"a"}]}`)
}

func TestOneBackupIsTriedBeforeDatabasesAreDropped(t *testing.T) {
	const backingUp, dropping = "POST /v1/clusters/" + clusterID + "/backups", "POST /v1/clusters/" + clusterID + "/databases/drop"
	const good, bad = `202 {"operation":{"id":"good","state":"accepted"}}`, `202 {"operation":{"id":"bad","state":"accepted"}}`
	for response, wanted := range map[string]struct {
		said  string
		drops int
	}{good: {"was backed up", 2}, bad: {"was not backed up", 2}, `409 {"code":"no-repository"}`: {"was not backed up", 2}} {
		s := newSession(t, "holdfast_database", database, script{
			reading: {running}, reading + "/databases": {listed}, backingUp: {response}, dropping: {good},
			"GET /v1/operations/good": {`200 {"state":"succeeded"}`}, "GET /v1/operations/bad": {`200 {"state":"failed","endedAt":"1"}`},
		})
		s.expect(s.apply("null", fromText("null"))+s.apply("null", fromText("null")), wanted.said)
		s.expectCalls(backingUp, 1)
		s.expectCalls(dropping, wanted.drops)
	}
}
