package provider

import (
	"context"
	"maps"
	"net/http"
	"net/url"
	"slices"

	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/resource"

	"terraform-provider-holdfast/internal/api"
)

// The digest of the cluster's document when it was last read.
const digestKey = "digest"

type clusterResource struct{ api *holdfast }

func (r clusterResource) Metadata(_ context.Context, _ resource.MetadataRequest, resp *resource.MetadataResponse) {
	resp.TypeName = "holdfast_cluster"
}

func (r clusterResource) Read(ctx context.Context, req resource.ReadRequest, resp *resource.ReadResponse) {
	state := valuesOf(req.State.Raw)
	cluster, ok := r.api.followedCluster(ctx, &resp.Diagnostics, resp.Private, state.text("id"))
	if !ok {
		return
	}
	state.setText("id", cluster.ID)
	resp.State.Raw = state.object(req.State.Raw.Type())
	if cluster.Operation.ID != "" {
		if err := r.api.awaitBriefly(ctx, cluster.Operation.ID); err != nil {
			resp.Diagnostics.AddWarning("Cannot refresh the cluster "+cluster.Name+" while it is busy", sentence(err))
			remember(ctx, &resp.Diagnostics, resp.Private, digestKey, "")
			return
		}
		cluster, ok = r.api.knownCluster(ctx, &resp.Diagnostics, resp.Private, cluster.ID)
	}
	if !ok {
		return
	}
	if cluster.Status == "deleted" {
		resp.State.RemoveResource(ctx)
		return
	}
	digest, err := r.refresh(ctx, state)
	if reported(&resp.Diagnostics, "Cannot read the cluster "+cluster.Name, err) {
		return
	}
	maps.Copy(state, addressesOf(cluster, state))
	resp.State.Raw = state.object(req.State.Raw.Type())
	remember(ctx, &resp.Diagnostics, resp.Private, digestKey, digest)
}

// refresh replaces those attributes of state that the cluster no longer matches. The others keep their spelling.
func (r clusterResource) refresh(ctx context.Context, state values) (digest string, err error) {
	document, err := r.api.Document(ctx, state.text("id"))
	if err != nil {
		return "", err
	}
	actual, err := attributesOf(ctx, document)
	if err != nil {
		return "", err
	}
	for name, value := range actual {
		if !state.has(name) || state[name].Equal(value) {
			continue
		}
		isMatched, err := r.matches(ctx, state, name)
		if err != nil {
			return "", err
		}
		if !isMatched {
			state[name] = withoutUnlisted(name, value, state[name])
		}
	}
	return digestOf(document), nil
}

// matches asks whether the cluster has what one attribute says. Asked together, a refusal of one would hide the others.
func (r clusterResource) matches(ctx context.Context, cluster values, name string) (bool, error) {
	asked := values{"name": cluster["name"], name: cluster[name]}
	// A standby that has taken over differs in these, which is no drift.
	if slices.Contains([]string{"delay", "termination_protection", "alternative_names"}, name) && cluster.has("standby_of") {
		asked["standby_of"] = cluster["standby_of"]
	}
	comparison, err := r.api.Compare(ctx, documentOf(asked), nil)
	if faultsOf(err) != nil {
		return false, nil
	}
	return comparison.Result == "unchanged", err
}

func (r clusterResource) ImportState(ctx context.Context, req resource.ImportStateRequest, resp *resource.ImportStateResponse) {
	cluster, state, err := r.api.exported(ctx, req.ID)
	if reported(&resp.Diagnostics, "Cannot import the cluster "+req.ID, err) {
		return
	}
	// A plan can keep only a value that is not null, so these stand in for what a document leaves out.
	for _, name := range []string{"hosts", "extensions", "alternative_names", "planned_changes"} {
		if !state.has(name) {
			state.setTexts(name, nil)
		}
	}
	if !state.has("plan") {
		state.setText("plan", cluster.Plan)
	}
	resp.State.Raw = state.object(resp.State.Schema.Type().TerraformType(ctx))
}

// exported returns all attributes of a cluster that the API knows.
func (h *holdfast) exported(ctx context.Context, idOrName string) (api.Cluster, values, error) {
	cluster, err := h.liveCluster(ctx, idOrName)
	if err != nil {
		return cluster, nil, err
	}
	document, err := h.Document(ctx, cluster.ID)
	if err != nil {
		return cluster, nil, err
	}
	state, err := attributesOf(ctx, document)
	if err != nil {
		return cluster, nil, err
	}
	maps.Copy(state, addressesOf(cluster, nil))
	state.setText("id", cluster.ID)
	state.setText("name", cluster.Name)
	state.setText("mode", cluster.Mode)
	return cluster, state, nil
}

// planDeletion refuses while planning, before the cluster's databases and users are dropped.
func (r clusterResource) planDeletion(ctx context.Context, all *diag.Diagnostics, store private, id string) {
	cluster, ok := r.api.knownCluster(ctx, all, store, id)
	if ok && cluster.Status != "deleted" && cluster.TerminationProtection {
		const detail = "It has termination protection. Apply termination_protection = false first. To keep it and stop managing it, run: tofu state rm ADDRESS"
		all.AddError("Cannot delete the cluster "+cluster.Name, detail)
	}
}

func (r clusterResource) Delete(ctx context.Context, req resource.DeleteRequest, resp *resource.DeleteResponse) {
	cluster, ok := r.api.knownCluster(ctx, &resp.Diagnostics, resp.Private, valuesOf(req.State.Raw).text("id"))
	if !ok || cluster.Status == "deleted" {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, r.api.timeout)
	defer cancel()
	request := api.Request{Method: http.MethodDelete, Path: api.Path("clusters", cluster.ID) + "?confirm=" + url.QueryEscape(cluster.Name)}
	accepted, err := r.api.StartWhenFree(ctx, request, map[string]any{"cluster": cluster.ID, "operation": "delete-cluster"})
	if err == nil {
		err = r.api.Await(ctx, accepted.Operation.ID)
	}
	reported(&resp.Diagnostics, "Cannot delete the cluster "+cluster.Name, err)
}

func (r clusterResource) Create(ctx context.Context, req resource.CreateRequest, resp *resource.CreateResponse) {
	state := valuesOf(req.Plan.Raw)
	run := newClusterRun(r.api, valuesOf(req.Config.Raw), state)
	err := run.apply(ctx)
	if run.id == "" {
		reported(&resp.Diagnostics, "Cannot create the cluster "+state.text("name"), err)
		return
	}
	// From here on an error would taint the cluster, and the next apply would replace it.
	var problems diag.Diagnostics
	if err != nil {
		problems.AddWarning("The cluster "+state.text("name")+" is not complete", sentence(err)+"\nIt is in the state. Apply again to finish it.")
	}
	state.setText("id", run.id)
	resp.State.Raw = r.settle(ctx, &problems, resp.Private, run, state, err == nil).object(req.Plan.Raw.Type())
	for _, problem := range problems {
		resp.Diagnostics.AddWarning(problem.Summary(), problem.Detail())
	}
}

func (r clusterResource) Update(ctx context.Context, req resource.UpdateRequest, resp *resource.UpdateResponse) {
	config, state := valuesOf(req.Config.Raw), valuesOf(req.Plan.Raw)
	run := newClusterRun(r.api, config, state)
	run.digest = recall(ctx, &resp.Diagnostics, resp.Private, digestKey)
	err := run.apply(ctx)
	if err == nil {
		err = run.replaceLogins(ctx, rotatedKinds(config, valuesOf(req.State.Raw)))
	}
	// The state stays as it was after an error. The next refresh finds what was done.
	if !reported(&resp.Diagnostics, "Cannot change the cluster "+state.text("name"), err) {
		resp.State.Raw = r.settle(ctx, &resp.Diagnostics, resp.Private, run, state, true).object(req.Plan.Raw.Type())
	}
}

// settle gives a value to every attribute that the plan has left unknown, even if the cluster cannot be read.
func (r clusterResource) settle(ctx context.Context, all *diag.Diagnostics, store private, run *clusterRun, state values, isComplete bool) values {
	ctx = context.WithoutCancel(ctx)
	cluster, ok := r.api.knownCluster(ctx, all, store, run.id)
	known := addressesOf(cluster, nil)
	known.setTexts("planned_changes", run.keys)
	for name, value := range known {
		if !state[name].IsKnown() {
			state[name] = value
		}
	}
	if ok && isComplete {
		if document, err := r.api.Document(ctx, run.id); !reported(all, "Cannot read the cluster "+cluster.Name, err) {
			remember(ctx, all, store, digestKey, digestOf(document))
		}
	}
	return state
}
