package provider

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/resource"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"terraform-provider-holdfast/internal/api"
)

type host struct {
	ID, Address, User, Status, Fingerprint, Zone, DataDirectory string
	Port                                                        int64
	Labels                                                      map[string]string
	Problems                                                    []api.Fault
	Jump                                                        *struct {
		Address, User string
		Port          json.Number
	}
}

// refusal returns the problems that the last check has found.
func (h host) refusal() error {
	var lines []string
	for _, problem := range h.Problems {
		lines = append(lines, fmt.Sprintf("%s (%s)", problem.Detail, problem.Code))
	}
	if lines == nil {
		return nil
	}
	return errors.New(strings.Join(lines, "\n"))
}

func hostStream(id string) string { return "host-" + id }

// known reads a host of the state. It returns an empty host if that has been removed.
func (r hostResource) known(ctx context.Context, all *diag.Diagnostics, store private, id string) (found host, err error) {
	var list struct{ Items []host }
	if err := r.api.Get(ctx, api.Path("hosts"), &list); err != nil {
		return found, err
	}
	for _, each := range list.Items {
		if each.ID == id {
			found = each
		}
	}
	return found, r.api.checkInstallation(ctx, all, store, hostStream(id), found.ID != "")
}

func (r hostResource) register(ctx context.Context, planned, config hostModel) (registered host, err error) {
	body := withTexts(map[string]any{"port": planned.Port.ValueInt64(), "labels": planned.labels()}, map[string]types.String{
		"address": planned.Address, "user": planned.User, "jump": planned.Jump, "dataDirectory": planned.DataDirectory, "zone": planned.Zone,
		"privateKey": config.PrivateKey, "jumpPrivateKey": config.JumpPrivateKey,
	})
	err = r.api.Change(ctx, api.Request{Method: http.MethodPost, Path: api.Path("hosts"), Body: body}, &registered)
	return registered, err
}

// check returns an error unless the host can be used, and shows the fingerprint if one is given.
func (r hostResource) check(ctx context.Context, id string, fingerprint types.String) (checked host, err error) {
	body := withTexts(map[string]any{}, map[string]types.String{"acceptKey": fingerprint})
	if err = r.api.Change(ctx, api.Request{Method: http.MethodPost, Path: api.Path("hosts", id, "check"), Body: body}, &checked); err != nil {
		return checked, err
	}
	return checked, checked.refusal()
}

func (r hostResource) remove(ctx context.Context, id string) error {
	err := r.api.Change(ctx, api.Request{Method: http.MethodDelete, Path: api.Path("hosts", id)}, nil)
	if api.HasCode(err, "unknown-host") {
		return nil
	}
	return err
}

func (r hostResource) Create(ctx context.Context, req resource.CreateRequest, resp *resource.CreateResponse) {
	var config, state hostModel
	if failed(&resp.Diagnostics, req.Config.Get(ctx, &config)) || failed(&resp.Diagnostics, req.Plan.Get(ctx, &state)) {
		return
	}
	summary := "Cannot add the host " + state.Address.ValueString()
	registered, err := r.register(ctx, state, config)
	if api.HasCode(err, "host-known") {
		err = errors.New("it is already registered. " + importAdvice("ID") + "\nFor its id, see: holdfast hosts list")
	}
	if reported(&resp.Diagnostics, summary, err) {
		return
	}
	checked, err := r.check(ctx, registered.ID, state.Fingerprint)
	// A host that fails its check is removed again, so that the next apply starts afresh.
	if reported(&resp.Diagnostics, summary, err) {
		reported(&resp.Diagnostics, "Cannot remove the host "+registered.ID+" again", r.remove(context.WithoutCancel(ctx), registered.ID))
		return
	}
	state.ID, state.Fingerprint = types.StringValue(checked.ID), textOrNull(checked.Fingerprint)
	r.api.rememberInstallation(ctx, &resp.Diagnostics, resp.Private, hostStream(checked.ID))
	resp.Diagnostics.Append(resp.State.Set(ctx, state)...)
}

func (r hostResource) Update(ctx context.Context, req resource.UpdateRequest, resp *resource.UpdateResponse) {
	var config, prior, planned hostModel
	all := &resp.Diagnostics
	if failed(all, req.Config.Get(ctx, &config)) || failed(all, req.State.Get(ctx, &prior)) || failed(all, req.Plan.Get(ctx, &planned)) {
		return
	}
	id, isRegisteredAgain := prior.ID.ValueString(), planned.needsRegistration(prior)
	_, err := r.known(ctx, all, resp.Private, id)
	if reported(all, "Cannot change the host "+id, err) {
		return
	}
	if isRegisteredAgain {
		// The API validates a registration before it notices that the host is known, so bad input removes nothing.
		if _, err = r.register(ctx, planned, config); api.HasCode(err, "host-known") {
			if err = r.remove(ctx, id); err == nil {
				_, err = r.register(context.WithoutCancel(ctx), planned, config)
			}
		}
	} else {
		err = r.label(ctx, prior, planned)
	}
	if err == nil && (isRegisteredAgain || !planned.Fingerprint.Equal(prior.Fingerprint)) {
		_, err = r.check(context.WithoutCancel(ctx), id, planned.Fingerprint)
	}
	if !reported(all, "Cannot change the host "+id, err) {
		resp.State.Raw = req.Plan.Raw
	}
}

func (r hostResource) label(ctx context.Context, prior, planned hostModel) error {
	labels := map[string]any{}
	for name := range prior.labels() {
		labels[name] = nil
	}
	for name, value := range planned.labels() {
		labels[name] = value
	}
	body := map[string]any{"zone": planned.Zone.ValueStringPointer(), "labels": labels}
	return r.api.Change(ctx, api.Request{Method: http.MethodPut, Path: api.Path("hosts", prior.ID.ValueString(), "settings"), Body: body}, nil)
}

func (r hostResource) Delete(ctx context.Context, req resource.DeleteRequest, resp *resource.DeleteResponse) {
	var state hostModel
	if failed(&resp.Diagnostics, req.State.Get(ctx, &state)) {
		return
	}
	found, err := r.known(ctx, &resp.Diagnostics, resp.Private, state.ID.ValueString())
	if err == nil && found.ID != "" {
		err = r.remove(ctx, found.ID)
	}
	reported(&resp.Diagnostics, "Cannot remove the host "+state.ID.ValueString(), err)
}
