package provider

import (
	"context"

	"github.com/hashicorp/terraform-plugin-framework/datasource"
	"github.com/hashicorp/terraform-plugin-framework/datasource/schema"
	"github.com/hashicorp/terraform-plugin-framework/types"
	"github.com/hashicorp/terraform-plugin-framework/types/basetypes"
)

type clusterSource struct{ api *holdfast }

func (d clusterSource) Metadata(_ context.Context, _ datasource.MetadataRequest, resp *datasource.MetadataResponse) {
	resp.TypeName = "holdfast_cluster"
}

func (d clusterSource) Schema(_ context.Context, _ datasource.SchemaRequest, resp *datasource.SchemaResponse) {
	resp.Schema.Description = "A cluster as it is now. It also has the resource's addresses, and the arguments that `holdfast clusters export` prints."
	resp.Schema.Attributes = map[string]schema.Attribute{
		"name":   schema.StringAttribute{Required: true, Description: "The cluster's name or id."},
		"id":     schema.StringAttribute{Computed: true, Description: "The cluster's id."},
		"status": schema.StringAttribute{Computed: true, Description: "Such as `running` or `stopped`."},
	}
	for _, shared := range []attributes{documentAttributes, addressAttributes} {
		for name, attribute := range shared {
			var readOnly schema.Attribute = schema.StringAttribute{Computed: true}
			switch kind := attribute.GetType().(type) {
			case types.ObjectType:
				readOnly = schema.ObjectAttribute{Computed: true, AttributeTypes: kind.AttrTypes}
			case types.ListType:
				readOnly = schema.ListAttribute{Computed: true, ElementType: kind.ElemType}
			case types.MapType:
				readOnly = schema.MapAttribute{Computed: true, ElementType: kind.ElemType}
			case basetypes.Int64Type:
				readOnly = schema.Int64Attribute{Computed: true}
			case basetypes.BoolType:
				readOnly = schema.BoolAttribute{Computed: true}
			}
			resp.Schema.Attributes[name] = readOnly
		}
	}
	delete(resp.Schema.Attributes, "hosts")
	delete(resp.Schema.Attributes, "bucket_key_id")
}

func (d clusterSource) Read(ctx context.Context, req datasource.ReadRequest, resp *datasource.ReadResponse) {
	config := valuesOf(req.Config.Raw)
	cluster, state, err := d.api.exported(ctx, config.text("name"))
	if !reported(&resp.Diagnostics, "Cannot read the cluster "+config.text("name"), err) {
		state["name"] = config["name"]
		state.setText("status", cluster.Status)
		resp.State.Raw = state.object(req.Config.Raw.Type())
	}
}
