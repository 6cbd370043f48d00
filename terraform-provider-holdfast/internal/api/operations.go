package api

import (
	"context"
	"errors"
	"fmt"
	"net/http"
)

// Accepted names an operation that has started. It is empty after a change that takes effect at once.
type Accepted struct {
	Operation struct {
		ID      string
		Cluster struct{ ID string }
	}
}

type stepProblem struct{ Message string }

type operation struct {
	Kind, State, EndedAt, Cause string
	Problem                     stepProblem
	Stuck                       struct{ Problem stepProblem }
}

// Failed is the error for an operation that has ended without success.
type Failed struct{ message string }

func (f *Failed) Error() string { return f.message }

// Start sends a change. If it needs approval, Start submits the proposal and returns an error with its id.
func (c *Client) Start(ctx context.Context, request Request, proposal map[string]any) (Accepted, error) {
	// Other responses can have a field "operation" too, which names one that somebody else has started.
	var response struct {
		Operation struct {
			ID, State string
			Cluster   struct{ ID string }
		}
	}
	var accepted Accepted
	err := c.Change(ctx, request, &response)
	if HasCode(err, "approval-required") && proposal != nil {
		return accepted, c.propose(ctx, request.Headers, proposal)
	}
	if response.Operation.State == "accepted" {
		accepted.Operation.ID, accepted.Operation.Cluster = response.Operation.ID, response.Operation.Cluster
	}
	return accepted, err
}

func (c *Client) propose(ctx context.Context, headers map[string]string, body map[string]any) error {
	body["reuse"] = true
	var proposal struct{ ID string }
	if err := c.Change(ctx, Request{Method: http.MethodPost, Path: Path("proposals"), Headers: headers, Body: body}, &proposal); err != nil {
		return fmt.Errorf("it needs approval, and could not be proposed: %w", err)
	}
	const text = "%v needs the approval of a second person, and is proposed as %s.\nApply again after: holdfast proposals approve %[2]s"
	return fmt.Errorf(text, body["operation"], proposal.ID)
}

// StartWhenFree is Start, but waits for the operations that keep the cluster busy.
func (c *Client) StartWhenFree(ctx context.Context, request Request, proposal map[string]any) (Accepted, error) {
	for {
		accepted, err := c.Start(ctx, request, proposal)
		if !HasCode(err, "cluster-busy", "concurrent-changes") {
			return accepted, err
		}
		if err := c.AwaitConflict(ctx, err); err != nil {
			return accepted, err
		}
	}
}

// AwaitConflict waits until a request that was refused with err is worth repeating.
func (c *Client) AwaitConflict(ctx context.Context, err error) error {
	if problem, ok := errors.AsType[*Problem](err); ok && problem.OperationID != "" {
		return c.AwaitEnd(ctx, problem.OperationID)
	}
	if pause(ctx, c.delay) != nil {
		return err
	}
	return nil
}

// AwaitEnd waits for somebody else's operation, whose result does not matter.
func (c *Client) AwaitEnd(ctx context.Context, id string) error {
	err := c.Await(ctx, id)
	if _, hasFailed := errors.AsType[*Failed](err); err == nil || hasFailed {
		// The cluster's lock may be released a moment later.
		return pause(ctx, c.delay)
	}
	return err
}

// Await returns nil once the operation has succeeded, and *Failed if it has ended otherwise. After any other error it goes on.
func (c *Client) Await(ctx context.Context, id string) error {
	see := "See: holdfast operations show " + id
	for delay := c.delay; ; delay = min(delay+delay/4, 8*c.delay) {
		var found operation
		err := c.Get(ctx, Path("operations", id), &found)
		switch {
		case err != nil && ctx.Err() == nil:
			return fmt.Errorf("the result of operation %s is unknown: %w\n%s", id, err, see)
		case found.State == "succeeded":
			return nil
		case found.State == "stuck":
			return fmt.Errorf("%s is stuck and waits for an operator: %s\n%s", found.Kind, found.Stuck.Problem.Message, see)
		case found.EndedAt != "":
			why := found.Problem.Message
			if why == "" {
				why = found.Cause
			}
			return &Failed{fmt.Sprintf("%s has ended as %q: %s\n%s", found.Kind, found.State, why, see)}
		}
		if pause(ctx, delay) != nil {
			return fmt.Errorf("%s while operation %s was running. The operation continues.\n%s", whyEnded(ctx), id, see)
		}
	}
}

// Turn waits until no other resource of this run is changing the cluster. Call the returned function afterwards.
func (c *Client) Turn(ctx context.Context, clusterID string) (func(), error) {
	stored, _ := c.turnsByID.LoadOrStore(clusterID, make(chan struct{}, 1))
	turn := stored.(chan struct{})
	select {
	case turn <- struct{}{}:
		return func() { <-turn }, nil
	case <-ctx.Done():
		return nil, fmt.Errorf("%s while other changes of the cluster were running", whyEnded(ctx))
	}
}

func whyEnded(ctx context.Context) string {
	if errors.Is(ctx.Err(), context.DeadlineExceeded) {
		return "the provider's timeout has passed"
	}
	return "the run was interrupted"
}
