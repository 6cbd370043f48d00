package provider

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/path"
	"github.com/hashicorp/terraform-plugin-framework/resource"
	"github.com/hashicorp/terraform-plugin-go/tftypes"

	"terraform-provider-holdfast/internal/api"
)

// Refusals that a host, a cloud account or a standby's source of the same apply may lift.
var liftedByOtherResources = []string{
	"unknown-host", "not-enough-machines", "not-enough-zones", "host-too-small", "no-cloud-account", "unknown-cloud-account", "unknown-source",
}

var refusalsOfNames = []string{"invalid-name", "name-in-use", "name-taken"}

// No comparison has a key with this prefix.
const loginKeyPrefix = "login:"

// clusterPlan is the planning of one cluster. Terraform plans again just before it applies, and the result must then be the same or more exact.
type clusterPlan struct {
	clusterResource
	config, prior, planned values
	all                    *diag.Diagnostics
	private                private
}

func (r clusterResource) ModifyPlan(ctx context.Context, req resource.ModifyPlanRequest, resp *resource.ModifyPlanResponse) {
	prior := valuesOf(req.State.Raw)
	if req.Plan.Raw.IsNull() {
		r.planDeletion(ctx, &resp.Diagnostics, resp.Private, prior.text("id"))
		return
	}
	p := clusterPlan{clusterResource: r, config: valuesOf(req.Config.Raw), prior: prior, all: &resp.Diagnostics, private: resp.Private}
	p.planned = maps.Clone(p.config)
	delete(p.planned, "backup_logins_wo")
	delete(p.planned, "bucket_secret_wo")
	if req.State.Raw.IsNull() {
		p.planCreation(ctx)
	} else {
		reported(p.all, "Cannot plan the cluster "+prior.text("name"), p.planUpdate(ctx))
	}
	resp.Plan.Raw = p.planned.object(req.Plan.Raw.Type())
}

func (p clusterPlan) planCreation(ctx context.Context) {
	p.planned.setUnknown("id", "planned_changes")
	p.planned.setUnknown(slices.Collect(maps.Keys(addressAttributes))...)
	if !p.config["name"].IsKnown() {
		return
	}
	comparison, err := p.compare(ctx)
	if reported(p.all, "Cannot plan the cluster "+p.config.text("name"), err) {
		return
	}
	if comparison.Result != "create" && comparison.ID != "" {
		p.all.AddAttributeError(path.Root("name"), "Cannot create the cluster "+p.config.text("name"), sentence(alreadyExists(p.config.text("name"))))
	} else if p.show(ctx, comparison) {
		p.planned.setTexts("planned_changes", keysOf(comparison))
	}
}

func alreadyExists(name string) error {
	return errors.New("a cluster of this name already exists, and is never replaced. " + importAdvice(name) +
		"\nIf the state still has a deleted cluster at that address, first run: tofu state rm ADDRESS")
}

func (p clusterPlan) planUpdate(ctx context.Context) error {
	name := p.prior.text("name")
	if p.config["name"].IsKnown() && plainName(p.config.text("name")) != plainName(name) {
		const advice = "Holdfast never replaces a cluster. Add another holdfast_cluster, and migrate or restore the data into it."
		p.all.AddAttributeError(path.Root("name"), "Cannot change name", fmt.Sprintf("The cluster is named %s. %s", name, advice))
		return nil
	}
	if p.config["name"].IsKnown() {
		p.planned["name"] = p.prior["name"]
	}
	p.config["name"] = p.prior["name"]
	for _, computed := range append(slices.Collect(maps.Keys(addressAttributes)), "id", "planned_changes") {
		p.planned[computed] = p.prior[computed]
	}
	comparison, err := p.compare(ctx)
	if _, isBusy := errors.AsType[stillBusy](err); isBusy && p.isAsBefore() {
		p.all.AddWarning("Cannot compare the cluster "+name+" while it is busy", sentence(err))
		return p.keepMatching(ctx)
	}
	if err != nil {
		return err
	}
	if comparison.Result != "unchanged" || !p.isAsBefore() {
		if err := p.checkFresh(ctx, comparison); err != nil {
			return err
		}
	}
	isCertain := p.show(ctx, comparison)
	if p.all.HasError() {
		return nil
	}
	if err := p.keepMatching(ctx); err != nil {
		return err
	}
	p.refuseCaptureDrops()
	p.warnOfKeptPriorities()
	// Never unknown, so that the planning just before the apply cannot add a removal that nobody has seen.
	if removals := removalsOf(comparison); removals != nil {
		p.planned.setTexts("planned_removals", removals)
	}
	p.planKeys(keysOf(comparison), isCertain)
	return nil
}

// isAsBefore reports whether the configuration is spelled exactly as the state.
func (p clusterPlan) isAsBefore() bool {
	for name := range documentAttributes {
		if p.config.has(name) && !p.config[name].Equal(p.prior[name]) {
			return false
		}
	}
	return true
}

// checkFresh keeps a saved plan from being applied to a cluster that somebody has changed since.
func (p clusterPlan) checkFresh(ctx context.Context, comparison api.Comparison) error {
	id, digest := p.prior.text("id"), recall(ctx, p.all, p.private, digestKey)
	if comparison.ID != id && comparison.Result != "" {
		return errors.New("it was deleted after it was read, or the provider acts in another project. Nothing was changed. Plan again, with a refresh")
	}
	return p.api.checkDigest(ctx, id, digest)
}

var errChangedByOthers = errors.New("somebody has changed it since it was read. Nothing was changed here. Plan again, with a refresh")

// checkDigest accepts any cluster if the digest is empty.
func (h *holdfast) checkDigest(ctx context.Context, id, digest string) error {
	if digest == "" {
		return nil
	}
	document, err := h.Document(ctx, id)
	if err == nil && digest != digestOf(document) {
		return errChangedByOthers
	}
	return err
}

// keepMatching plans the prior value of each attribute that is left out, or that is only spelled differently.
func (p clusterPlan) keepMatching(ctx context.Context) (err error) {
	for name := range documentAttributes {
		isKept := !p.config.has(name)
		// The API does not compare these two, so it would report any value as matching.
		isIgnored := name == "bucket_key_id" || name == "hosts" && p.prior.texts(name) != nil
		if !isKept && !isIgnored && p.prior.has(name) && p.config[name].IsFullyKnown() && !p.config[name].Equal(p.prior[name]) {
			if isKept, err = p.matches(ctx, p.config, name); err != nil {
				return err
			}
		}
		if isKept {
			p.planned[name] = p.prior[name]
		} else if p.prior.has(name) && p.config[name].IsKnown() {
			p.planned[name] = withLeftAlone(name, p.config[name], p.prior[name])
		}
	}
	if p.prior.has("bucket_key_id") && !p.planned["bucket_key_id"].Equal(p.prior["bucket_key_id"]) {
		const detail = "The key is used only to create the cluster. To give the nodes another, see: holdfast clusters repair --help"
		p.all.AddAttributeWarning(path.Root("bucket_key_id"), "The nodes keep their key", detail)
	}
	return nil
}

// planKeys leaves the plan empty if there is nothing to do.
func (p clusterPlan) planKeys(keys []string, isCertain bool) {
	for _, kind := range rotatedKinds(p.config, p.prior) {
		keys = append(keys, loginKeyPrefix+kind)
	}
	isUnchanged := func() bool {
		return !slices.ContainsFunc(slices.Collect(maps.Keys(p.planned)), func(name string) bool { return !p.planned[name].Equal(p.prior[name]) })
	}
	if isCertain && len(keys) == 0 && isUnchanged() {
		return
	}
	p.planned.setTexts("planned_changes", keys)
	if !isCertain || isUnchanged() {
		p.planned.setUnknown("planned_changes")
	}
	// The other addresses stay known, so that resources that use them are not changed needlessly.
	if !p.planned["pool"].Equal(p.prior["pool"]) {
		p.planned.setUnknown("pooled_port")
	}
}

// rotatedKinds returns the repositories whose stored login is to be replaced.
func rotatedKinds(config, prior values) []string {
	if !config.has("secrets_wo_version") || config["secrets_wo_version"].Equal(prior["secrets_wo_version"]) {
		return nil
	}
	return slices.Sorted(maps.Keys(loginsOf(config)))
}

type stillBusy struct{ error }

// compare waits for a running operation. It returns the faults of a malformed document as refusals, without a result.
func (p clusterPlan) compare(ctx context.Context) (api.Comparison, error) {
	w := wantedOf(p.config)
	for kind := range loginsOf(p.config) {
		if p.config["backups"].IsFullyKnown() && p.config["second_repository"].IsFullyKnown() && repositoryOf(w.document, kind) == nil {
			return api.Comparison{}, errors.New("backup_logins_wo has a key that is not the kind of a repository in backups, nor second beside second_repository")
		}
	}
	for {
		comparison, err := p.api.Compare(ctx, w.document, w.allow)
		if faults := faultsOf(err); faults != nil {
			return api.Comparison{Refusals: faults}, nil
		}
		if err != nil || comparison.BusyWith == "" {
			return comparison, err
		}
		if err := p.api.awaitBriefly(ctx, comparison.BusyWith); err != nil {
			return comparison, stillBusy{err}
		}
	}
}

// faultsOf returns the fields for which the API has refused a comparison as malformed.
func faultsOf(err error) (faults []api.Fault) {
	if problem, ok := errors.AsType[*api.Problem](err); ok {
		for _, fault := range problem.Errors {
			fault.Field = strings.TrimPrefix(fault.Field, "clusters.0.")
			faults = append(faults, fault)
		}
	}
	return faults
}

// show reports a comparison, and whether its changes are all that the apply will make.
func (p clusterPlan) show(ctx context.Context, comparison api.Comparison) bool {
	name := p.config.text("name")
	isKnown := p.config["allow"].IsFullyKnown() && p.config["secrets_wo_version"].IsKnown() && p.areLoginsListed()
	for attribute := range documentAttributes {
		isKnown = isKnown && p.config[attribute].IsFullyKnown()
	}
	for _, refusal := range comparison.Refusals {
		summary, detail := "Holdfast refuses the cluster "+name, explain(refusal)
		exact := pathOf(ctx, refusal.Field)
		if strings.HasPrefix(refusal.Field, "allow.") {
			exact = path.Root("allow")
		}
		// The API names the field `name` also if it refuses a deployment as a whole.
		isOfName := refusal.Field == "name" && (comparison.Result == "" || slices.Contains(refusalsOfNames, refusal.Code))
		isOfAttribute := isOfName || !exact.Equal(path.Root("name"))
		if isOfAttribute {
			summary = fmt.Sprintf("Holdfast refuses %s of the cluster %s", exact, name)
		}
		var found diag.Diagnostic = diag.NewErrorDiagnostic(summary, detail)
		isFinal := isKnown || refusal.Code == "cannot-change" && refusal.Field != "mode"
		if !isFinal || slices.Contains(liftedByOtherResources, refusal.Code) {
			const later = "\nOther resources of this apply may change that, so it is checked again before the cluster is changed."
			found = diag.NewWarningDiagnostic("Holdfast would refuse the cluster "+name+" now", detail+later)
		}
		if isOfAttribute {
			// OpenTofu finds the line only of an attribute at the top.
			found = diag.WithPath(path.Root(exact.Steps()[0].String()), found)
		}
		p.all.Append(found)
	}
	lines := slices.Clone(comparison.Notes)
	if !isKnown {
		lines = append(lines, "Some values are not known yet, so the apply may make other changes too.")
	}
	if len(comparison.Changes) > 0 {
		p.all.AddWarning("Changes of the cluster "+name, strings.Join(append(describe(comparison.Changes), lines...), "\n"))
	} else if len(lines) > 0 {
		p.all.AddWarning("About the cluster "+name, strings.Join(lines, "\n"))
	}
	return isKnown && len(comparison.Refusals) == 0
}

// areLoginsListed reports whether it is known which secrets there are. Their values do not matter for a plan.
func (p clusterPlan) areLoginsListed() bool {
	logins := p.config["backup_logins_wo"]
	return logins.IsKnown() && !slices.ContainsFunc(slices.Collect(maps.Values(valuesOf(logins))), func(login tftypes.Value) bool { return !login.IsKnown() })
}

func keysOf(comparison api.Comparison) (keys []string) {
	for _, change := range comparison.Changes {
		keys = append(keys, change.Key)
	}
	return keys
}

func removalsOf(comparison api.Comparison) (keys []string) {
	for _, change := range comparison.Changes {
		if change.Destroys != "" {
			keys = append(keys, change.Key)
		}
	}
	return keys
}

func explain(refusal api.Fault) string {
	text := fmt.Sprintf("%s (%s)", refusal.Detail, refusal.Code)
	if refusal.Consent != "" {
		text += fmt.Sprintf("\nAdd %q to allow.", refusal.Consent)
	}
	return text
}

func describe(changes []api.Change) (lines []string) {
	for at, change := range changes {
		line := fmt.Sprintf("%d. %s", at+1, change.Summary)
		if change.ExpectedWritePauseMs > 0 {
			line += fmt.Sprintf(" Writes pause for about %s.", time.Duration(change.ExpectedWritePauseMs)*time.Millisecond)
		}
		if cost := change.Cost; cost != nil && cost.Total != nil {
			line += fmt.Sprintf(" Cost: %+.2f %s a month.", float64(cost.Total.PerMonthMicros)/1e6, cost.Currency)
		} else if cost != nil {
			line += " The cloud gives no price for it."
		}
		if change.Destroys != "" {
			line += " It destroys " + change.Destroys + "."
		}
		lines = append(lines, strings.Join(append([]string{line}, change.Warnings...), " "))
	}
	return lines
}
