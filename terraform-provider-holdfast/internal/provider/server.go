package provider

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/hashicorp/terraform-plugin-framework/providerserver"
	"github.com/hashicorp/terraform-plugin-go/tfprotov6"
)

// NewServer returns the provider as OpenTofu and Terraform talk to it.
func NewServer() tfprotov6.ProviderServer {
	return server{providerserver.NewProtocol6(New())()}
}

type server struct{ tfprotov6.ProviderServer }

// UpgradeResourceState is called whenever a state is loaded. It drops what held for the last plan only, so that the next diff does not show its removal.
// A refresh could do that too, but `plan -refresh-only` would then report drift after every apply.
func (s server) UpgradeResourceState(ctx context.Context, req *tfprotov6.UpgradeResourceStateRequest) (*tfprotov6.UpgradeResourceStateResponse, error) {
	if req.TypeName == "holdfast_cluster" && req.RawState != nil {
		var state map[string]json.RawMessage
		if err := json.Unmarshal(req.RawState.JSON, &state); err != nil || state == nil {
			return nil, fmt.Errorf("the state of a %s is not a JSON object. Restore the state file from its backup", req.TypeName)
		}
		state["planned_changes"] = json.RawMessage("[]")
		delete(state, "planned_removals")
		var err error
		if req.RawState.JSON, err = json.Marshal(state); err != nil {
			return nil, err
		}
	}
	return s.ProviderServer.UpgradeResourceState(ctx, req)
}
