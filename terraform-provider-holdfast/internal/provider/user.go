package provider

import (
	"context"

	"github.com/hashicorp/terraform-plugin-framework/resource"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema"
	"github.com/hashicorp/terraform-plugin-framework/types"
)

const users sqlKind = "user"

type userResource struct{ api *holdfast }

type userModel struct {
	sqlObject
	PasswordVersion types.Int64 `tfsdk:"password_version"`
}

func (r userResource) Metadata(_ context.Context, _ resource.MetadataRequest, resp *resource.MetadataResponse) {
	resp.TypeName = "holdfast_user"
}

func (r userResource) Schema(_ context.Context, _ resource.SchemaRequest, resp *resource.SchemaResponse) {
	resp.Schema.Description = "A database user with a generated password, in a cluster of an SQL engine."
	resp.Schema.Attributes = users.attributes(map[string]schema.Attribute{
		"password_version": schema.Int64Attribute{Optional: true, Description: "Set or change it to get a new password. The old one stops working at once."},
	})
}

func (r userResource) ModifyPlan(ctx context.Context, req resource.ModifyPlanRequest, resp *resource.ModifyPlanResponse) {
	var prior, planned userModel
	if req.Plan.Raw.IsNull() || failed(&resp.Diagnostics, req.Plan.Get(ctx, &planned)) {
		return
	}
	if !req.State.Raw.IsNull() && failed(&resp.Diagnostics, req.State.Get(ctx, &prior)) {
		return
	}
	users.checkPlan(ctx, r.api, &resp.Diagnostics, prior.sqlObject, planned.sqlObject)
	if !prior.ID.IsNull() && isRotated(prior.PasswordVersion, planned.PasswordVersion) {
		resp.Diagnostics.AddWarning("The user "+prior.Name.ValueString()+" gets a new password", "The old one stops working at once. Open connections stay.")
	}
}

func (r userResource) Create(ctx context.Context, req resource.CreateRequest, resp *resource.CreateResponse) {
	var state userModel
	if !failed(&resp.Diagnostics, req.Plan.Get(ctx, &state)) && users.create(ctx, r.api, resp, &state.sqlObject, map[string]any{}) {
		resp.Diagnostics.Append(resp.State.Set(ctx, state)...)
	}
}

func (r userResource) Read(ctx context.Context, req resource.ReadRequest, resp *resource.ReadResponse) {
	var state userModel
	if !failed(&resp.Diagnostics, req.State.Get(ctx, &state)) {
		users.read(ctx, r.api, resp, state.sqlObject)
	}
}

func (r userResource) Update(ctx context.Context, req resource.UpdateRequest, resp *resource.UpdateResponse) {
	var prior, planned userModel
	if failed(&resp.Diagnostics, req.State.Get(ctx, &prior)) || failed(&resp.Diagnostics, req.Plan.Get(ctx, &planned)) {
		return
	}
	if isRotated(prior.PasswordVersion, planned.PasswordVersion) {
		_, err := users.run(ctx, r.api, prior.sqlObject, "reset-user-password", "/reset-password", map[string]any{})
		if reported(&resp.Diagnostics, "Cannot reset the password of "+prior.Name.ValueString(), err) {
			return
		}
	}
	resp.State.Raw = req.Plan.Raw
}

func (r userResource) Delete(ctx context.Context, req resource.DeleteRequest, resp *resource.DeleteResponse) {
	var state userModel
	if !failed(&resp.Diagnostics, req.State.Get(ctx, &state)) {
		users.drop(ctx, r.api, resp, state.sqlObject)
	}
}

func (r userResource) ImportState(ctx context.Context, req resource.ImportStateRequest, resp *resource.ImportStateResponse) {
	object, err := users.imported(ctx, r.api, req.ID)
	if !reported(&resp.Diagnostics, "Cannot import the user "+req.ID, err) {
		resp.Diagnostics.Append(resp.State.Set(ctx, userModel{sqlObject: object})...)
	}
}
