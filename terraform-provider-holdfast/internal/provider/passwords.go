package provider

import (
	"cmp"
	"context"
	"net/url"

	"github.com/hashicorp/terraform-plugin-framework/ephemeral"
	"github.com/hashicorp/terraform-plugin-framework/ephemeral/schema"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"terraform-provider-holdfast/internal/api"
)

type credentials struct{ api *holdfast }

type credentialsModel struct {
	ClusterID   types.String `tfsdk:"cluster_id"`
	Login       types.String `tfsdk:"login"`
	User        types.String `tfsdk:"user"`
	Password    types.String `tfsdk:"password"`
	Database    types.String `tfsdk:"database"`
	URL         types.String `tfsdk:"url"`
	ReadOnlyURL types.String `tfsdk:"read_only_url"`
	PooledURL   types.String `tfsdk:"pooled_url"`
	Authority   types.String `tfsdk:"ca_certificate"`
}

func (e credentials) Metadata(_ context.Context, _ ephemeral.MetadataRequest, resp *ephemeral.MetadataResponse) {
	resp.TypeName = "holdfast_credentials"
}

func (e credentials) Schema(_ context.Context, _ ephemeral.SchemaRequest, resp *ephemeral.SchemaResponse) {
	resp.Schema.Description = "A cluster's login. Each reading is recorded in the audit log."
	resp.Schema.Attributes = map[string]schema.Attribute{
		"cluster_id":     schema.StringAttribute{Required: true, Description: "The `id` of the cluster."},
		"login":          schema.StringAttribute{Optional: true, Description: "`application` (the default), `administrator` or `cdc`."},
		"user":           schema.StringAttribute{Computed: true, Description: "The user's name."},
		"password":       schema.StringAttribute{Computed: true, Sensitive: true, Description: "Its password."},
		"database":       schema.StringAttribute{Computed: true, Description: "Null if the engine has no named databases."},
		"url":            schema.StringAttribute{Computed: true, Sensitive: true, Description: "The read-write URL, with the password."},
		"read_only_url":  schema.StringAttribute{Computed: true, Sensitive: true, Description: "The read-only URL, with the password."},
		"pooled_url":     schema.StringAttribute{Computed: true, Sensitive: true, Description: "The pool's URL, with the password. Null without a pool."},
		"ca_certificate": schema.StringAttribute{Computed: true, Description: "The CA (PEM) with which clients verify the servers. Null without TLS."},
	}
}

func (e credentials) Open(ctx context.Context, req ephemeral.OpenRequest, resp *ephemeral.OpenResponse) {
	var model credentialsModel
	if failed(&resp.Diagnostics, req.Config.Get(ctx, &model)) {
		return
	}
	var found struct {
		User, Password, Database, Authority string
		ReadWrite, ReadOnly, Pooled         struct{ URL string }
	}
	query := "?login=" + url.QueryEscape(cmp.Or(model.Login.ValueString(), "application"))
	err := e.api.Get(ctx, api.Path("clusters", model.ClusterID.ValueString(), "credentials")+query, &found)
	if reported(&resp.Diagnostics, "Cannot read the credentials of "+model.ClusterID.ValueString(), err) {
		return
	}
	model.User, model.Password, model.Database = textOrNull(found.User), textOrNull(found.Password), textOrNull(found.Database)
	model.URL, model.ReadOnlyURL, model.PooledURL = textOrNull(found.ReadWrite.URL), textOrNull(found.ReadOnly.URL), textOrNull(found.Pooled.URL)
	model.Authority = textOrNull(found.Authority)
	resp.Diagnostics.Append(resp.Result.Set(ctx, model)...)
}

type userPassword struct{ api *holdfast }

type userPasswordModel struct {
	UserID   types.String `tfsdk:"user_id"`
	Password types.String `tfsdk:"password"`
}

func (e userPassword) Metadata(_ context.Context, _ ephemeral.MetadataRequest, resp *ephemeral.MetadataResponse) {
	resp.TypeName = "holdfast_user_password"
}

// Schema takes the user's id, which is unknown until the user exists. With its name, a plan would ask for the password too early.
func (e userPassword) Schema(_ context.Context, _ ephemeral.SchemaRequest, resp *ephemeral.SchemaResponse) {
	resp.Schema.Description = "The password of a database user. Each reading is recorded in the audit log."
	resp.Schema.Attributes = map[string]schema.Attribute{
		"user_id":  schema.StringAttribute{Required: true, Description: "The `id` of a `holdfast_user`, or `CLUSTER/NAME`."},
		"password": schema.StringAttribute{Computed: true, Sensitive: true, Description: "The password that Holdfast last gave the user."},
	}
}

func (e userPassword) Open(ctx context.Context, req ephemeral.OpenRequest, resp *ephemeral.OpenResponse) {
	var model userPasswordModel
	if failed(&resp.Diagnostics, req.Config.Get(ctx, &model)) {
		return
	}
	var found struct{ Password string }
	cluster, name, err := splitSQLID(model.UserID.ValueString())
	if err == nil {
		err = e.api.Get(ctx, api.Path("clusters", cluster, "users", "password")+"?user="+url.QueryEscape(name), &found)
	}
	if !reported(&resp.Diagnostics, "Cannot read the password of "+model.UserID.ValueString(), err) {
		model.Password = types.StringValue(found.Password)
		resp.Diagnostics.Append(resp.Result.Set(ctx, model)...)
	}
}
