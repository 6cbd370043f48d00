package provider

import (
	"context"
	"errors"
	"fmt"
	"net/http"

	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/path"
	"github.com/hashicorp/terraform-plugin-framework/resource"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"terraform-provider-holdfast/internal/api"
)

type accountResource struct{ api *holdfast }

type accountModel struct {
	ID              types.String `tfsdk:"id"`
	Name            types.String `tfsdk:"name"`
	Provider        types.String `tfsdk:"provider_name"`
	Project         types.String `tfsdk:"project"`
	Token           types.String `tfsdk:"token_wo"`
	AccessKeyID     types.String `tfsdk:"access_key_id_wo"`
	SecretAccessKey types.String `tfsdk:"secret_access_key_wo"`
	SessionToken    types.String `tfsdk:"session_token_wo"`
	Version         types.Int64  `tfsdk:"secrets_wo_version"`
}

type account struct{ ID, Name, Provider, Project string }

func (m accountModel) credentials() map[string]any {
	return withTexts(map[string]any{}, map[string]types.String{
		"token": m.Token, "accessKeyId": m.AccessKeyID, "secretAccessKey": m.SecretAccessKey, "sessionToken": m.SessionToken,
	})
}

func (m accountModel) stream() string { return "accounts-" + m.Project.ValueString() }

func (r accountResource) Metadata(_ context.Context, _ resource.MetadataRequest, resp *resource.MetadataResponse) {
	resp.TypeName = "holdfast_cloud_account"
}

func (r accountResource) Schema(_ context.Context, _ resource.SchemaRequest, resp *resource.SchemaResponse) {
	resp.Schema.Description = "Credentials with which Holdfast orders machines at a cloud."
	resp.Schema.Attributes = map[string]schema.Attribute{
		"id":                   stable("The account's id."),
		"project":              stable("The project that has the account."),
		"name":                 schema.StringAttribute{Required: true, Description: "What a cluster's `account` refers to. It cannot change."},
		"provider_name":        schema.StringAttribute{Required: true, Description: "`hetzner`, `digitalocean` or `aws`. It cannot change."},
		"token_wo":             secret("Hetzner and DigitalOcean: the API token."),
		"access_key_id_wo":     secret("AWS: the id of the access key."),
		"secret_access_key_wo": secret("AWS: its secret."),
		"session_token_wo":     secret("AWS: the session token of temporary credentials."),
		"secrets_wo_version":   schema.Int64Attribute{Optional: true, Description: "Change it to replace the stored credentials."},
	}
}

func (r accountResource) ModifyPlan(ctx context.Context, req resource.ModifyPlanRequest, resp *resource.ModifyPlanResponse) {
	var config, prior accountModel
	if req.Plan.Raw.IsNull() || failed(&resp.Diagnostics, req.Config.Get(ctx, &config)) {
		return
	}
	if !req.State.Raw.IsNull() {
		if failed(&resp.Diagnostics, req.State.Get(ctx, &prior)) {
			return
		}
		const advice = "Add another holdfast_cloud_account, and remove this one when no cluster uses it."
		config.Name, config.Provider = spelled(prior.Name, config.Name, plainName), spelled(prior.Provider, config.Provider, plainName)
		refuseChange(&resp.Diagnostics, "name", prior.Name, config.Name, advice)
		refuseChange(&resp.Diagnostics, "provider_name", prior.Provider, config.Provider, advice)
		resp.Diagnostics.Append(resp.Plan.SetAttribute(ctx, path.Root("name"), config.Name)...)
		resp.Diagnostics.Append(resp.Plan.SetAttribute(ctx, path.Root("provider_name"), config.Provider)...)
		if !isRotated(prior.Version, config.Version) {
			return
		}
	}
	if config.Token.IsNull() && config.SecretAccessKey.IsNull() {
		resp.Diagnostics.AddError("The credentials are missing", "Set token_wo, or for AWS access_key_id_wo and secret_access_key_wo.")
	}
}

func (r accountResource) Create(ctx context.Context, req resource.CreateRequest, resp *resource.CreateResponse) {
	var config accountModel
	if failed(&resp.Diagnostics, req.Config.Get(ctx, &config)) {
		return
	}
	name := config.Name.ValueString()
	body := map[string]any{"name": name, "provider": config.Provider.ValueString(), "credentials": config.credentials()}
	var added account
	err := r.api.Change(ctx, api.Request{Method: http.MethodPost, Path: api.Path("cloud-accounts"), Body: body}, &added)
	if api.HasCode(err, "name-in-use") {
		err = fmt.Errorf("%w\n%s", err, importAdvice(name))
	}
	if reported(&resp.Diagnostics, "Cannot add the cloud account "+name, err) {
		return
	}
	state := accountModel{Name: config.Name, Provider: config.Provider, Version: config.Version}
	state.ID, state.Project = types.StringValue(added.ID), types.StringValue(added.Project)
	r.api.rememberInstallation(ctx, &resp.Diagnostics, resp.Private, state.stream())
	resp.Diagnostics.Append(resp.State.Set(ctx, state)...)
}

func (r accountResource) Read(ctx context.Context, req resource.ReadRequest, resp *resource.ReadResponse) {
	var state accountModel
	if failed(&resp.Diagnostics, req.State.Get(ctx, &state)) {
		return
	}
	exists, err := r.exists(ctx, &resp.Diagnostics, resp.Private, state)
	if !reported(&resp.Diagnostics, "Cannot read the cloud account "+state.Name.ValueString(), err) && !exists {
		resp.State.RemoveResource(ctx)
	}
}

// exists returns false without an error only if the account has been removed.
func (r accountResource) exists(ctx context.Context, all *diag.Diagnostics, store private, state accountModel) (bool, error) {
	err := r.api.Get(ctx, api.Path("cloud-accounts", state.ID.ValueString()), nil)
	isFound := err == nil
	if api.HasCode(err, "unknown-account") {
		err = r.checkProject(ctx, state)
	}
	if err != nil {
		return false, err
	}
	return isFound, r.api.checkInstallation(ctx, all, store, state.stream(), isFound)
}

// checkProject tells an account that was removed from one that another project cannot see.
func (r accountResource) checkProject(ctx context.Context, state accountModel) error {
	project, err := r.api.Project(ctx)
	if err == nil && project != state.Project.ValueString() {
		return fmt.Errorf("it belongs to project %s, but the provider acts in project %q. Check the provider's project and token", state.Project, project)
	}
	return err
}

func (r accountResource) Update(ctx context.Context, req resource.UpdateRequest, resp *resource.UpdateResponse) {
	var config, prior accountModel
	if failed(&resp.Diagnostics, req.Config.Get(ctx, &config)) || failed(&resp.Diagnostics, req.State.Get(ctx, &prior)) {
		return
	}
	if isRotated(prior.Version, config.Version) {
		route, body := api.Path("cloud-accounts", prior.ID.ValueString(), "rotate"), map[string]any{"credentials": config.credentials()}
		exists, err := r.exists(ctx, &resp.Diagnostics, resp.Private, prior)
		if err == nil && !exists {
			err = errors.New("somebody has removed the account. Plan again, with a refresh")
		} else if err == nil {
			err = r.api.Change(ctx, api.Request{Method: http.MethodPost, Path: route, Body: body}, nil)
		}
		if reported(&resp.Diagnostics, "Cannot replace the credentials of "+prior.Name.ValueString(), err) {
			return
		}
	}
	resp.State.Raw = req.Plan.Raw
}

func (r accountResource) Delete(ctx context.Context, req resource.DeleteRequest, resp *resource.DeleteResponse) {
	var state accountModel
	if failed(&resp.Diagnostics, req.State.Get(ctx, &state)) {
		return
	}
	exists, err := r.exists(ctx, &resp.Diagnostics, resp.Private, state)
	if err == nil && exists {
		err = r.api.Change(ctx, api.Request{Method: http.MethodDelete, Path: api.Path("cloud-accounts", state.ID.ValueString())}, nil)
	}
	reported(&resp.Diagnostics, "Cannot remove the cloud account "+state.Name.ValueString(), err)
}

func (r accountResource) ImportState(ctx context.Context, req resource.ImportStateRequest, resp *resource.ImportStateResponse) {
	var found account
	if reported(&resp.Diagnostics, "Cannot import the cloud account "+req.ID, r.api.Get(ctx, api.Path("cloud-accounts", req.ID), &found)) {
		return
	}
	state := accountModel{ID: textOrNull(found.ID), Name: textOrNull(found.Name), Provider: textOrNull(found.Provider), Project: textOrNull(found.Project)}
	resp.Diagnostics.Append(resp.State.Set(ctx, state)...)
}
