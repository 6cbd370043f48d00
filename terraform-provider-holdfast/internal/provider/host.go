package provider

import (
	"cmp"
	"context"
	"maps"
	"net"
	"strings"

	"github.com/hashicorp/terraform-plugin-framework/attr"
	"github.com/hashicorp/terraform-plugin-framework/path"
	"github.com/hashicorp/terraform-plugin-framework/resource"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema/int64default"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema/stringdefault"
	"github.com/hashicorp/terraform-plugin-framework/types"
)

type hostResource struct{ api *holdfast }

type hostModel struct {
	ID             types.String `tfsdk:"id"`
	Address        types.String `tfsdk:"address"`
	Port           types.Int64  `tfsdk:"port"`
	User           types.String `tfsdk:"user"`
	Jump           types.String `tfsdk:"jump"`
	DataDirectory  types.String `tfsdk:"data_directory"`
	Zone           types.String `tfsdk:"zone"`
	Labels         types.Map    `tfsdk:"labels"`
	Fingerprint    types.String `tfsdk:"fingerprint"`
	PrivateKey     types.String `tfsdk:"private_key_wo"`
	JumpPrivateKey types.String `tfsdk:"jump_private_key_wo"`
	Version        types.Int64  `tfsdk:"secrets_wo_version"`
}

func (r hostResource) Metadata(_ context.Context, _ resource.MetadataRequest, resp *resource.MetadataResponse) {
	resp.TypeName = "holdfast_host"
}

func (r hostResource) Schema(_ context.Context, _ resource.SchemaRequest, resp *resource.SchemaResponse) {
	resp.Schema.Description = "A server that Holdfast reaches over SSH, registered and checked."
	resp.Schema.Attributes = map[string]schema.Attribute{
		"id":      stable("What a cluster's `hosts` refers to."),
		"address": schema.StringAttribute{Required: true, Description: "A host name or an IP address. It cannot change."},
		"port": schema.Int64Attribute{
			Optional: true, Computed: true, Default: int64default.StaticInt64(22), Description: "The SSH port. Default: 22. It cannot change.",
		},
		"user": schema.StringAttribute{
			Optional: true, Computed: true, Default: stringdefault.StaticString("root"), Description: "Default: `root`. Any other user needs passwordless sudo.",
		},
		"jump":           schema.StringAttribute{Optional: true, Description: "A jump host, as `[user@]host[:port]`."},
		"data_directory": schema.StringAttribute{Optional: true, Description: "An existing directory for the data. Default: under /var/lib."},
		"zone":           schema.StringAttribute{Optional: true, Description: "Hosts of one zone can fail together."},
		"labels":         schema.MapAttribute{Optional: true, ElementType: types.StringType, Description: "All its labels."},
		"fingerprint": schema.StringAttribute{
			Optional: true, Computed: true, PlanModifiers: keepState, Description: "The host key, as `SHA256:…`. Default: the key that the server shows first.",
		},
		"private_key_wo":      secret("The SSH key, without a passphrase."),
		"jump_private_key_wo": secret("The key for the jump host. Default: the same."),
		"secrets_wo_version":  schema.Int64Attribute{Optional: true, Description: "Change it to replace the stored keys."},
	}
}

// keepSpelling takes prior's text for each value that the API stores in the same form.
func (m *hostModel) keepSpelling(prior hostModel) {
	m.Address = spelled(prior.Address, m.Address, plainName)
	m.User = spelled(prior.User, m.User, strings.TrimSpace)
	m.Zone = spelled(prior.Zone, m.Zone, strings.TrimSpace)
	m.DataDirectory = spelled(prior.DataDirectory, m.DataDirectory, func(text string) string { return strings.TrimSuffix(strings.TrimSpace(text), "/") })
	m.Jump = spelled(prior.Jump, m.Jump, func(text string) string { return fullJump(text, m.User.ValueString()) })
}

// fullJump returns user@host:port.
func fullJump(text, defaultUser string) string {
	user, address, hasUser := strings.Cut(strings.TrimPrefix(strings.TrimSpace(text), "ssh://"), "@")
	if !hasUser {
		user, address = defaultUser, user
	}
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		host = strings.Trim(address, "[]")
	}
	return user + "@" + net.JoinHostPort(strings.ToLower(host), cmp.Or(port, "22"))
}

// needsRegistration reports whether something changes that the API takes only when a host is registered.
func (m hostModel) needsRegistration(prior hostModel) bool {
	return isRotated(prior.Version, m.Version) || !m.User.Equal(prior.User) || !m.Jump.Equal(prior.Jump) || !m.DataDirectory.Equal(prior.DataDirectory)
}

func (m hostModel) labels() map[string]string {
	labels := map[string]string{}
	for name, value := range m.Labels.Elements() {
		if !value.IsNull() {
			labels[name] = value.(types.String).ValueString()
		}
	}
	return labels
}

func (r hostResource) ModifyPlan(ctx context.Context, req resource.ModifyPlanRequest, resp *resource.ModifyPlanResponse) {
	var config, planned, prior hostModel
	all := &resp.Diagnostics
	if req.Plan.Raw.IsNull() || failed(all, req.Config.Get(ctx, &config)) || failed(all, req.Plan.Get(ctx, &planned)) {
		return
	}
	if address := planned.Address.ValueString(); strings.ContainsAny(address, "@/[") || strings.Count(address, ":") == 1 {
		all.AddAttributeError(path.Root("address"), "Invalid address", "Expected only a host name or an IP address. Set user and port separately.")
	}
	if !req.State.Raw.IsNull() {
		if failed(all, req.State.Get(ctx, &prior)) {
			return
		}
		planned.keepSpelling(prior)
		const advice = "Add another holdfast_host, and remove this one when no cluster uses it."
		refuseChange(all, "address", prior.Address, planned.Address, advice)
		refuseChange(all, "port", prior.Port, planned.Port, advice)
		if failed(all, resp.Plan.Set(ctx, planned)) || !planned.needsRegistration(prior) {
			return
		}
		found, err := r.known(ctx, all, resp.Private, prior.ID.ValueString())
		if !reported(all, "Cannot read the host "+prior.ID.ValueString(), err) && found.Status == "in-use" {
			const detail = "Its keys, user, jump host and data directory can change only while it hosts no node. Move the node to another host first."
			all.AddError("The host "+found.ID+" is in use", detail)
		}
	}
	if config.PrivateKey.IsNull() {
		all.AddAttributeError(path.Root("private_key_wo"), "The SSH key is missing", "Set private_key_wo, with which Holdfast logs in.")
	}
}

func (r hostResource) Read(ctx context.Context, req resource.ReadRequest, resp *resource.ReadResponse) {
	var prior hostModel
	if failed(&resp.Diagnostics, req.State.Get(ctx, &prior)) {
		return
	}
	found, err := r.known(ctx, &resp.Diagnostics, resp.Private, prior.ID.ValueString())
	if reported(&resp.Diagnostics, "Cannot read the host "+prior.ID.ValueString(), err) {
		return
	}
	if found.ID == "" {
		resp.State.RemoveResource(ctx)
		return
	}
	state := hostModel{ID: prior.ID, Version: prior.Version, Labels: prior.Labels, Port: types.Int64Value(found.Port)}
	state.Address, state.User, state.Fingerprint = textOrNull(found.Address), textOrNull(found.User), textOrNull(found.Fingerprint)
	state.Zone, state.DataDirectory = textOrNull(found.Zone), textOrNull(found.DataDirectory)
	if jump := found.Jump; jump != nil {
		state.Jump = types.StringValue(jump.User + "@" + net.JoinHostPort(jump.Address, jump.Port.String()))
	}
	if !maps.Equal(prior.labels(), found.Labels) {
		labels := map[string]attr.Value{}
		for name, value := range found.Labels {
			labels[name] = types.StringValue(value)
		}
		state.Labels = types.MapValueMust(types.StringType, labels)
	}
	state.keepSpelling(prior)
	if err := found.refusal(); err != nil {
		resp.Diagnostics.AddWarning("The host "+found.ID+" cannot be used", sentence(err)+"\nAfter a repair, run: holdfast hosts check "+found.ID)
	}
	resp.Diagnostics.Append(resp.State.Set(ctx, state)...)
}

func (r hostResource) ImportState(ctx context.Context, req resource.ImportStateRequest, resp *resource.ImportStateResponse) {
	resource.ImportStatePassthroughID(ctx, path.Root("id"), req, resp)
}
