package provider

import (
	"fmt"
	"strings"

	"github.com/hashicorp/terraform-plugin-framework/attr"
	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/path"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema/planmodifier"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema/stringplanmodifier"
	"github.com/hashicorp/terraform-plugin-framework/types"
)

var keepState = []planmodifier.String{stringplanmodifier.UseStateForUnknown()}

// stable is a computed attribute that no update changes.
func stable(description string) schema.StringAttribute {
	return schema.StringAttribute{Computed: true, PlanModifiers: keepState, Description: description}
}

// secret is never required, so that an imported resource needs none.
func secret(description string) schema.StringAttribute {
	return schema.StringAttribute{Optional: true, Sensitive: true, WriteOnly: true, Description: description}
}

// refuseChange takes the place of a replacement. An unknown value is checked again when the plan is applied.
func refuseChange(all *diag.Diagnostics, name string, prior, planned attr.Value, advice string) {
	if !planned.IsUnknown() && !planned.Equal(prior) {
		detail := fmt.Sprintf("It is %s, and the configuration has %s. Holdfast never replaces a resource. %s", prior, planned, advice)
		all.AddAttributeError(path.Root(name), "Cannot change "+name, detail)
	}
}

// isRotated reports whether a secret's version has a new value. Removing the version rotates nothing.
func isRotated(prior, planned attr.Value) bool {
	return !planned.IsNull() && !planned.Equal(prior)
}

func importAdvice(id string) string {
	return fmt.Sprintf("To manage it here, import it: tofu import ADDRESS %s", id)
}

func textOrNull(text string) types.String {
	if text == "" {
		return types.StringNull()
	}
	return types.StringValue(text)
}

// withTexts adds those values to a request's body that are not null.
func withTexts(body map[string]any, values map[string]types.String) map[string]any {
	for name, value := range values {
		if !value.IsNull() && !value.IsUnknown() {
			body[name] = value.ValueString()
		}
	}
	return body
}

// spelled returns prior if it means the same as next, so that another spelling is no difference.
func spelled(prior, next types.String, canonical func(string) string) types.String {
	if prior.IsNull() || next.IsNull() || next.IsUnknown() || canonical(prior.ValueString()) != canonical(next.ValueString()) {
		return next
	}
	return prior
}

func plainName(name string) string { return strings.ToLower(strings.TrimSpace(name)) }
