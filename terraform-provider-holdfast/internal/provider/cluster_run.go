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

// clusterRun applies one plan: it compares, makes the first change, and compares again.
type clusterRun struct {
	api *holdfast
	wanted
	// id is empty until the cluster exists.
	id string
	// keys are the changes that may be made. If the plan could not tell, they are those of the first comparison.
	keys      []string
	isPlanned bool
	done      []string
}

func newClusterRun(h *holdfast, config, planned values) *clusterRun {
	const keys = "planned_changes"
	return &clusterRun{api: h, wanted: wantedOf(config), id: planned.text("id"), keys: planned.texts(keys), isPlanned: planned[keys].IsKnown()}
}

func (run *clusterRun) apply(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, run.api.timeout)
	defer cancel()
	for {
		comparison, err := run.api.Compare(ctx, run.document, run.allow)
		if err == nil && comparison.BusyWith != "" {
			err = run.api.AwaitEnd(ctx, comparison.BusyWith)
		} else if err == nil {
			if err = run.check(comparison); err != nil || len(comparison.Changes) == 0 {
				return err
			}
			err = run.carryOut(ctx, comparison.Changes[0])
		}
		if err != nil {
			return err
		}
	}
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
			lines = append(lines, fmt.Sprintf("%s (%s)", refusal.Detail, refusal.Code))
		}
		return errors.New(strings.Join(lines, "\n"))
	case len(comparison.Changes) == 0 && comparison.Result != "unchanged":
		return fmt.Errorf("it differs, but cannot be changed now. %s", strings.Join(comparison.Notes, " "))
	}
	if !run.isPlanned {
		run.keys, run.isPlanned = keysOf(comparison), true
	}
	for _, change := range comparison.Changes {
		if !slices.Contains(run.keys, change.Key) || slices.Contains(run.done, change.Key) {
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
		return run.api.AwaitConflict(ctx, err)
	}
	if err != nil {
		return err
	}
	run.done = append(run.done, change.Key)
	if accepted.Operation.ID == "" {
		return nil
	}
	isDeployment := run.id == ""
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
		request := api.Request{Method: http.MethodPut, Path: api.Path("clusters", run.id, "backup-repository"), Body: body}
		if err := run.api.Change(ctx, request, nil); err != nil {
			return err
		}
	}
	return nil
}
