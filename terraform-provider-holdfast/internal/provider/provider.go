// Package provider holds the resources. It decides nothing about clusters: the API compares, plans and refuses.
package provider

import (
	"cmp"
	"context"
	"net/url"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/terraform-plugin-framework/datasource"
	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/ephemeral"
	"github.com/hashicorp/terraform-plugin-framework/path"
	"github.com/hashicorp/terraform-plugin-framework/provider"
	"github.com/hashicorp/terraform-plugin-framework/provider/schema"
	"github.com/hashicorp/terraform-plugin-framework/resource"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"terraform-provider-holdfast/internal/api"
)

// holdfast is the provider. Its resources share it, and use it once it is configured.
type holdfast struct {
	*api.Client
	timeout time.Duration
	// By cluster id: a function that takes this run's backup before a drop, once.
	backups sync.Map
}

type providerModel struct {
	URL       types.String `tfsdk:"url"`
	Token     types.String `tfsdk:"token"`
	TokenFile types.String `tfsdk:"token_file"`
	Project   types.String `tfsdk:"project"`
	CAFile    types.String `tfsdk:"ca_file"`
	Timeout   types.String `tfsdk:"timeout"`
}

// New returns a provider that is not configured yet.
func New() provider.Provider { return &holdfast{} }

func (h *holdfast) Metadata(_ context.Context, _ provider.MetadataRequest, resp *provider.MetadataResponse) {
	resp.TypeName = "holdfast"
}

func (h *holdfast) Schema(_ context.Context, _ provider.SchemaRequest, resp *provider.SchemaResponse) {
	resp.Schema.Attributes = map[string]schema.Attribute{
		"url":        schema.StringAttribute{Optional: true, Description: "The API's address. Default: `HOLDFAST_API_URL`."},
		"token":      schema.StringAttribute{Optional: true, Sensitive: true, Description: "An API token. Pass it in an ephemeral variable, or use `token_file`."},
		"token_file": schema.StringAttribute{Optional: true, Description: "A file with the token. Default: `HOLDFAST_TOKEN_FILE`."},
		"project":    schema.StringAttribute{Optional: true, Description: "Default: `HOLDFAST_PROJECT`, or else the token's project."},
		"ca_file":    schema.StringAttribute{Optional: true, Description: "A PEM file with a private CA of the API. Default: `NODE_EXTRA_CA_CERTS`, as for the CLI."},
		"timeout":    schema.StringAttribute{Optional: true, Description: "How long to wait for the operations of one resource, such as `90m`. Default: `1h`."},
	}
}

func (h *holdfast) Configure(ctx context.Context, req provider.ConfigureRequest, resp *provider.ConfigureResponse) {
	var config providerModel
	if failed(&resp.Diagnostics, req.Config.Get(ctx, &config)) {
		return
	}
	if !req.Config.Raw.IsFullyKnown() {
		resp.Diagnostics.AddError("The provider's settings are not known yet", "They depend on a resource that does not exist. Apply that first, with -target.")
		return
	}
	invalid := func(name, detail string) {
		resp.Diagnostics.AddAttributeError(path.Root(name), "Invalid "+name, detail)
	}
	settings := api.Settings{URL: setting(config.URL, "HOLDFAST_API_URL"), Project: setting(config.Project, "HOLDFAST_PROJECT")}
	for _, text := range api.Addresses(settings.URL) {
		address, err := url.Parse(text)
		if err != nil || address.Host == "" || address.User != nil || address.Scheme != "http" && address.Scheme != "https" {
			invalid("url", "Set url or HOLDFAST_API_URL to the API's address, without a login, such as http://127.0.0.1:7400.")
		}
	}
	var err error
	if h.timeout, err = time.ParseDuration(cmp.Or(config.Timeout.ValueString(), "1h")); err != nil || h.timeout <= 0 {
		invalid("timeout", "Expected a duration above zero, such as 90s, 30m or 2h.")
	}
	settings.Token = tokenOf(config, invalid)
	caFile := setting(config.CAFile, "NODE_EXTRA_CA_CERTS")
	if caFile != "" {
		if settings.Authorities, err = os.ReadFile(caFile); err != nil {
			invalid("ca_file", "It cannot be read: "+err.Error()+".")
		}
	}
	if h.Client, err = api.New(settings); err != nil {
		invalid("ca_file", caFile+" cannot be used: "+err.Error()+".")
	}
}

func setting(value types.String, variable string) string {
	return cmp.Or(value.ValueString(), os.Getenv(variable))
}

func tokenOf(config providerModel, invalid func(name, detail string)) string {
	name, token, file := "token", config.Token.ValueString(), setting(config.TokenFile, "HOLDFAST_TOKEN_FILE")
	switch {
	case token != "" && !config.TokenFile.IsNull():
		invalid(name, "Set either token or token_file.")
	case token == "" && file == "":
		invalid(name, "Set token_file, HOLDFAST_TOKEN_FILE or token. To get a token, run: holdfast tokens create NAME")
		return ""
	case token == "":
		name = "token_file"
		content, err := os.ReadFile(file)
		if err != nil {
			// Without the file's name, which may be a token that was passed by mistake.
			invalid(name, "The file cannot be read: "+strings.TrimPrefix(strings.Replace(err.Error(), file, "", 1), "open : ")+".")
			return ""
		}
		token = string(content)
	}
	token = strings.TrimSpace(strings.TrimPrefix(token, "\ufeff"))
	if token == "" || strings.ContainsFunc(token, func(r rune) bool { return r <= ' ' || r > '~' }) {
		invalid(name, "Expected a token and nothing else.")
	}
	return token
}

func (h *holdfast) Resources(context.Context) []func() resource.Resource {
	return []func() resource.Resource{
		func() resource.Resource { return clusterResource{h} },
		func() resource.Resource { return hostResource{h} },
		func() resource.Resource { return accountResource{h} },
		func() resource.Resource { return databaseResource{h} },
		func() resource.Resource { return userResource{h} },
	}
}

func (h *holdfast) DataSources(context.Context) []func() datasource.DataSource {
	return []func() datasource.DataSource{func() datasource.DataSource { return clusterSource{h} }}
}

func (h *holdfast) EphemeralResources(context.Context) []func() ephemeral.EphemeralResource {
	return []func() ephemeral.EphemeralResource{
		func() ephemeral.EphemeralResource { return credentials{h} },
		func() ephemeral.EphemeralResource { return userPassword{h} },
	}
}

// failed appends diagnostics, and reports whether there is an error now.
func failed(all *diag.Diagnostics, more diag.Diagnostics) bool {
	all.Append(more...)
	return all.HasError()
}

// reported adds err, unless it is nil, as an error with the summary.
func reported(all *diag.Diagnostics, summary string, err error) bool {
	if err != nil {
		all.AddError(summary, sentence(err))
	}
	return err != nil
}

// sentence capitalises an error's text, unless that begins with the name of an operation or an address.
func sentence(err error) string {
	text := err.Error()
	if first, _, _ := strings.Cut(text, " "); !strings.ContainsAny(first, "-:") {
		text = strings.ToUpper(text[:1]) + text[1:]
	}
	return text
}
