package provider

import (
	"encoding/json"
	"maps"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/terraform-plugin-go/tftypes"

	"terraform-provider-holdfast/internal/api"
)

func decoded(text string) (document api.Document) {
	decoder := json.NewDecoder(strings.NewReader(text))
	decoder.UseNumber()
	must(decoder.Decode(&document))
	return document
}

func TestADocumentSurvivesTheState(t *testing.T) {
	document := decoded(`{"name":"shop","provider":"ssh","replicasPerShard":2,"window":"off","allowlist":[],"parameters":{"work_mem":"8MB"},
		"backups":{"repositories":[{"kind":"s3","pathStyle":false,"login":{"machineRole":true}}]}}`)
	state, err := attributesOf(t.Context(), document)
	must(err)
	state.setText("name", "shop")
	if got := documentOf(state); !reflect.DeepEqual(got, document) {
		t.Errorf("got %v", got)
	}
	if _, err := attributesOf(t.Context(), decoded(`{"window":{"day":[]}}`)); err == nil {
		t.Error("a list was accepted as a day")
	}
}

// fieldsIn lists the paths of all fields in a JSON schema.
func fieldsIn(root, schema map[string]any, prefix string, found map[string]bool) {
	if reference, ok := schema["$ref"].(string); ok {
		schema = root
		for step := range strings.SplitSeq(strings.TrimPrefix(reference, "#/"), "/") {
			schema = schema[step].(map[string]any)
		}
	}
	properties, _ := schema["properties"].(map[string]any)
	for name, each := range properties {
		found[prefix+name] = true
		fieldsIn(root, each.(map[string]any), prefix+name+".", found)
	}
	for _, keyword := range []string{"anyOf", "oneOf", "allOf", "items"} {
		inner, isList := schema[keyword].([]any)
		if !isList && schema[keyword] != nil {
			inner = []any{schema[keyword]}
		}
		for _, each := range inner {
			fieldsIn(root, each.(map[string]any), prefix, found)
		}
	}
}

func fieldsOf(kind tftypes.Type, prefix string) (fields []string) {
	switch container := kind.(type) {
	case tftypes.List:
		return fieldsOf(container.ElementType, prefix)
	case tftypes.Object:
		for name, each := range container.AttributeTypes {
			fields = append(append(fields, prefix+fieldName(name)), fieldsOf(each, prefix+fieldName(name)+".")...)
		}
	}
	return fields
}

func TestTheResourceHasEveryFieldOfAClusterFile(t *testing.T) {
	text, err := os.ReadFile("../../../docs/reference/cluster-file.schema.generated.json")
	must(err)
	file, found := decoded(string(text)), map[string]bool{}
	fieldsIn(file, file["properties"].(map[string]any)["clusters"].(map[string]any), "", found)
	maps.DeleteFunc(found, func(field string, _ bool) bool {
		return strings.HasPrefix(field, "users") || strings.HasPrefix(field, "databases") || strings.HasSuffix(field, ".env") || strings.HasSuffix(field, ".file")
	})
	own := append(fieldsOf(documentType(t.Context()), ""), "name", "bucketSecret")
	for name := range loginAttributes {
		own = append(own, "backups.repositories.login."+fieldName(name), "secondRepository.login."+fieldName(name))
	}
	if wanted := slices.Sorted(maps.Keys(found)); !slices.Equal(slices.Sorted(slices.Values(own)), wanted) {
		t.Errorf("the resource has\n%v\nand a file has\n%v", slices.Sorted(slices.Values(own)), wanted)
	}
}

func TestARefusalPointsAtTheNearestAttribute(t *testing.T) {
	for field, wanted := range map[string]string{
		"provider": "provider_name", "backups.repositories.1.pathStyle": "backups.repositories[1].path_style", "parameters.a.b": "parameters",
		"backups.repositories.0.login.sshPrivateKey": "backups.repositories[0].login", "": "name", "unheard.engine": "name",
	} {
		if got := pathOf(t.Context(), field).String(); got != wanted {
			t.Errorf("%s: got %s, wanted %s", field, got, wanted)
		}
	}
}

func TestAClusterWithoutAnEndpointKeepsItsAddressWhileThatNodeServes(t *testing.T) {
	before := addressesOf(api.Cluster{Seeds: []string{"10.0.0.1:6379", "10.0.0.2:6379"}}, nil)
	afterFailover := addressesOf(api.Cluster{Seeds: []string{"10.0.0.2:6379", "10.0.0.1:6379"}}, before)
	afterLoss := addressesOf(api.Cluster{Seeds: []string{"10.0.0.2:6379"}}, before)
	if got := []string{before.text("host"), afterFailover.text("host"), afterLoss.text("host")}; !slices.Equal(got, []string{"10.0.0.1", "10.0.0.1", "10.0.0.2"}) {
		t.Errorf("got %v", got)
	}
}

func TestARunMakesOnlyPlannedChangesOfItsOwnCluster(t *testing.T) {
	changing := func(id string, keys ...string) api.Comparison {
		comparison := api.Comparison{ID: id, Result: "change"}
		for _, key := range keys {
			comparison.Changes = append(comparison.Changes, api.Change{Key: key, Summary: key})
		}
		return comparison
	}
	run := clusterRun{id: "cl-1", keys: []string{"window", "nodes:3"}, isPlanned: true, done: []string{"window"}}
	if err := run.check(changing("cl-1", "nodes:3")); err != nil {
		t.Error(err)
	}
	for wanted, comparison := range map[string]api.Comparison{
		"did not have: nodes:2": changing("cl-1", "nodes:3", "nodes:2"),
		"did not have: window":  changing("cl-1", "window"),
		"deleted it meanwhile":  changing("cl-2", "nodes:3"),
		"cannot be changed now": changing("cl-1"),
	} {
		if err := run.check(comparison); err == nil || !strings.Contains(err.Error(), wanted) {
			t.Errorf("wanted %q, got %v", wanted, err)
		}
	}
	if err := new(clusterRun).check(api.Comparison{ID: "cl-1", Result: "unchanged"}); err == nil || !strings.Contains(err.Error(), "import") {
		t.Errorf("a creation has adopted a cluster: %v", err)
	}
}

func TestAChangeIsShownWithItsPauseCostAndLoss(t *testing.T) {
	var changes []api.Change
	must(json.Unmarshal([]byte(`[{"summary":"Resize.","expectedWritePauseMs":1500,"destroys":"a node","warnings":["Mind it."],
		"cost":{"currency":"EUR","total":{"perMonthMicros":-4500000}}}]`), &changes))
	if got := describe(changes)[0]; got != "1. Resize. Writes pause for about 1.5s. Cost: -4.50 EUR a month. It destroys a node. Mind it." {
		t.Error(got)
	}
}
