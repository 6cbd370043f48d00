package provider

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"

	"terraform-provider-holdfast/internal/api"
)

// Besides one for each change of the plan.
const lostRacesMax = 5

// clusterRun applies one plan: it compares, makes the first change, and compares again.
type clusterRun struct {
	api *holdfast
	wanted
	// id is empty until the cluster exists.
	id string
	// keys are the changes that may be made. If the plan could not tell, they are those of the first comparison.
	keys      []string
	isPlanned bool
	// removals are those keys that may destroy something.
	removals []string
	done     []string
	// digest is that of the cluster's document when the plan was made, if it is known.
	digest    string
	lostRaces int
	// isOutrun is set once the API has refused a change because somebody else has changed the cluster.
	isOutrun bool
}

func newClusterRun(h *holdfast, config, planned values) *clusterRun {
	return &clusterRun{
		api: h, wanted: wantedOf(config), id: planned.text("id"),
		keys: planned.texts("planned_changes"), isPlanned: planned["planned_changes"].IsKnown(), removals: planned.texts("planned_removals"),
	}
}

func (run *clusterRun) apply(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, run.api.timeout)
	defer cancel()
	if run.id != "" {
		// The operations of this apply's own databases and users would also make a comparison out of date.
		done, err := run.api.Turn(ctx, run.id)
		if err != nil {
			return err
		}
		defer done()
	}
	allow := run.allow
	if run.id == "" {
		// The plan of a new cluster has assumed these: it has no clients and no data.
		allow = slices.Compact(slices.Sorted(slices.Values(slices.Concat(allow, []string{"downtime", "data-loss"}))))
	}
	for {
		comparison, err := run.api.Compare(ctx, run.document, allow)
		if err == nil && comparison.BusyWith != "" {
			err = run.api.AwaitEnd(ctx, comparison.BusyWith)
		} else if err == nil {
			if err = run.check(comparison); err != nil || len(comparison.Changes) == 0 {
				return err
			}
			if err = run.checkFresh(ctx, comparison); err == nil {
				err = run.carryOut(ctx, comparison.Changes[0])
			}
		}
		if err != nil {
			return err
		}
	}
}

// checkFresh returns an error if somebody has changed the cluster between the plan and the first change, which could overwrite that.
// Another run of the same configuration is no error: it shows in a planned change that is no longer needed.
func (run *clusterRun) checkFresh(ctx context.Context, comparison api.Comparison) error {
	needed := keysOf(comparison)
	isDoneElsewhere := func(key string) bool { return !strings.HasPrefix(key, loginKeyPrefix) && !slices.Contains(needed, key) }
	if run.id == "" || len(run.done) > 0 || slices.ContainsFunc(run.keys, isDoneElsewhere) {
		return nil
	}
	if run.isOutrun {
		return errChangedByOthers
	}
	// There is no 412 for a change that was made before this comparison.
	return run.api.checkDigest(ctx, run.id, run.digest)
}

// check returns an error unless the comparison is of the right cluster, and has only changes that were planned.
func (run *clusterRun) check(comparison api.Comparison) error {
	name, _ := run.document["name"].(string)
	switch {
	case run.id == "" && comparison.Result != "create" && comparison.ID != "":
		return alreadyExists(name)
	case run.id != "" && (comparison.ID != run.id || comparison.Result == "create"):
		return errors.New("somebody has deleted it meanwhile. Plan again")
	case len(comparison.Refusals) > 0:
		var lines []string
		for _, refusal := range comparison.Refusals {
			lines = append(lines, explain(refusal))
		}
		return errors.New(strings.Join(lines, "\n"))
	case len(comparison.Changes) == 0 && comparison.Result != "unchanged":
		return fmt.Errorf("it differs, but cannot be changed now. %s", strings.Join(comparison.Notes, " "))
	}
	if !run.isPlanned {
		run.keys, run.isPlanned = keysOf(comparison), true
	}
	for _, change := range comparison.Changes {
		isUnseenRemoval := change.Destroys != "" && !slices.Contains(run.removals, change.Key)
		if isUnseenRemoval || !slices.Contains(run.keys, change.Key) || slices.Contains(run.done, change.Key) {
			return fmt.Errorf("the cluster now needs a change that the plan did not have: %s\nPlan again to review it", change.Summary)
		}
	}
	return nil
}

// carryOut also returns nil if the change was refused as out of date, and is to be compared again.
func (run *clusterRun) carryOut(ctx context.Context, change api.Change) error {
	for _, secret := range change.Secrets {
		setField(change.Request.Body, secret.Field, run.secrets[secret.Env])
	}
	if len(change.Secrets) > 0 {
		change.Proposal = nil
	}
	accepted, err := run.api.Start(ctx, change.Request, change.Proposal)
	if api.HasCode(err, "cluster-changed", "plan-changed", "cluster-busy", "concurrent-changes") {
		run.isOutrun = run.isOutrun || api.HasCode(err, "cluster-changed")
		if run.lostRaces++; run.lostRaces > lostRacesMax+len(run.keys) {
			return fmt.Errorf("%w\nThat has happened %d times. Plan again", err, run.lostRaces)
		}
		return run.api.AwaitConflict(ctx, err)
	}
	isDeployment := run.id == ""
	if _, isInDoubt := errors.AsType[*api.InDoubt](err); isInDoubt && isDeployment {
		return fmt.Errorf("%w\nThe cluster may exist and be billed, but is not in the state. %s", err, importAdvice(fmt.Sprint(run.document["name"])))
	}
	if err != nil {
		return err
	}
	run.done = append(run.done, change.Key)
	if accepted.Operation.ID == "" {
		return nil
	}
	run.id = accepted.Operation.Cluster.ID
	err = run.api.Await(ctx, accepted.Operation.ID)
	if _, hasFailed := errors.AsType[*api.Failed](err); hasFailed && isDeployment {
		// If this cannot be read, the id stays, and the next refresh finds out.
		if cluster, unread := run.api.Cluster(context.WithoutCancel(ctx), run.id); unread == nil && cluster.Status == "deleted" {
			run.id = ""
		}
	}
	return err
}

// setField sets a field such as `login.secretAccessKey`.
func setField(body map[string]any, field string, value any) {
	first, rest, isNested := strings.Cut(field, ".")
	if !isNested {
		body[field] = value
		return
	}
	inner, ok := body[first].(map[string]any)
	if !ok {
		inner = map[string]any{}
		body[first] = inner
	}
	setField(inner, rest, value)
}

// replaceLogins configures repositories again as they are, with new secrets. A comparison cannot notice those.
func (run *clusterRun) replaceLogins(ctx context.Context, kinds []string) error {
	for _, kind := range kinds {
		if slices.Contains(run.done, "repository:"+kind) {
			continue
		}
		actual, err := run.api.Document(ctx, run.id)
		if err != nil {
			return err
		}
		body := map[string]any{"kind": kind}
		maps.Copy(body, repositoryOf(actual, kind))
		for _, field := range []string{"every", "at", "login"} {
			delete(body, field)
		}
		login, _ := repositoryOf(run.document, kind)["login"].(map[string]any)
		for name, value := range login {
			if reference, isSecret := value.(map[string]any); isSecret {
				value = run.secrets[reference["env"].(string)]
			}
			setField(body, "login."+name, value)
		}
		route := "backup-repository"
		if kind == second {
			route = "second-repository"
		}
		request := api.Request{Method: http.MethodPut, Path: api.Path("clusters", run.id, route), Body: body}
		if err := run.api.Change(ctx, request, nil); err != nil {
			return err
		}
	}
	return nil
}
