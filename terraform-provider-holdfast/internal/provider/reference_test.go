package provider

import (
	"cmp"
	"flag"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/terraform-plugin-framework/providerserver"
	"github.com/hashicorp/terraform-plugin-go/tfprotov6"
	"github.com/hashicorp/terraform-plugin-go/tftypes"
)

const (
	referenceFile = "../../../docs/reference/terraform.md"
	marker        = "<!-- The rest is written by: go test ./internal/provider -update -->\n"
)

var update = flag.Bool("update", false, "write the reference from the provider's schema")

func TestTheReferenceMatchesTheSchema(t *testing.T) {
	all, err := providerserver.NewProtocol6(New())().GetProviderSchema(t.Context(), &tfprotov6.GetProviderSchemaRequest{})
	if err != nil || len(all.Diagnostics) > 0 {
		t.Fatal(err, all.Diagnostics[0])
	}
	page, err := os.ReadFile(referenceFile)
	must(err)
	introduction, _, _ := strings.Cut(string(page), marker)
	wanted := introduction + marker + section("Provider", all.Provider)
	for _, name := range slices.Sorted(maps.Keys(all.ResourceSchemas)) {
		wanted += section("Resource "+name, all.ResourceSchemas[name])
	}
	for _, name := range slices.Sorted(maps.Keys(all.DataSourceSchemas)) {
		wanted += section("Data source "+name, all.DataSourceSchemas[name])
	}
	for _, name := range slices.Sorted(maps.Keys(all.EphemeralResourceSchemas)) {
		wanted += section("Ephemeral resource "+name, all.EphemeralResourceSchemas[name])
	}
	if *update {
		must(os.WriteFile(referenceFile, []byte(wanted), 0o644))
	} else if string(page) != wanted {
		t.Error("docs/reference/terraform.md is out of date. Run: go test ./internal/provider -update")
	}
}

func section(title string, schema *tfprotov6.Schema) string {
	text := "\n## " + title + "\n"
	if schema.Block.Description != "" {
		text += schema.Block.Description + "\n"
	}
	return text + "\n| attribute | type | use | description |\n| --- | --- | --- | --- |\n" + rows(schema.Block.Attributes, "")
}

// rows puts required attributes first and results last. It leaves out those without a description, which another section has.
func rows(attributes []*tfprotov6.SchemaAttribute, prefix string) (text string) {
	uses := []string{"required", "optional", "write-only", "result"}
	useOf := func(a *tfprotov6.SchemaAttribute) int {
		return slices.Index([]bool{a.Required, a.Optional && !a.WriteOnly, a.WriteOnly, true}, true)
	}
	slices.SortFunc(attributes, func(a, b *tfprotov6.SchemaAttribute) int {
		return cmp.Or(useOf(a)-useOf(b), cmp.Compare(a.Name, b.Name))
	})
	for _, each := range attributes {
		if each.Description != "" {
			text += fmt.Sprintf("| `%s%s` | %s | %s | %s |\n", prefix, each.Name, typeName(each.ValueType()), uses[useOf(each)], each.Description)
		}
		if each.NestedType != nil {
			step := map[bool]string{true: ".", false: "[…]."}[each.NestedType.Nesting == tfprotov6.SchemaObjectNestingModeSingle]
			text += rows(each.NestedType.Attributes, prefix+each.Name+step)
		}
	}
	return text
}

func typeName(kind tftypes.Type) string {
	name, _, _ := strings.Cut(strings.TrimPrefix(kind.String(), "tftypes."), "[")
	return strings.ToLower(name)
}
