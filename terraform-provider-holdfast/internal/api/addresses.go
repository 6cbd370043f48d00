package api

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"time"
)

const probeTimeout = 3 * time.Second

// A comma elsewhere belongs to a path.
var separator = regexp.MustCompile(`(?i)/*\s*,\s*(https?://)`)

var errNoAddress = errors.New("none of its addresses answers")

// Addresses splits a list of URLs.
func Addresses(list string) []string {
	return strings.Split(separator.ReplaceAllString(list, "\n$1"), "\n")
}

// address returns one that reaches the API, or else one that can say why it does not.
// It asks all at once, without the token, so that a silent server delays nothing and leaves no change in doubt.
func (c *Client) address(ctx context.Context) (string, error) {
	addresses := Addresses(c.settings.URL)
	if len(addresses) == 1 {
		return addresses[0], nil
	}
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	probes := make(chan probe, len(addresses))
	for _, address := range addresses {
		go func() { probes <- c.probe(ctx, address) }()
	}
	var answering string
	var failures error
	for range addresses {
		found := <-probes
		if found.status == http.StatusOK {
			return found.address, nil
		}
		answering, failures = cmp.Or(answering, found.address), errors.Join(failures, found.err)
	}
	if answering == "" {
		return "", fmt.Errorf("%w: %w", errNoAddress, failures)
	}
	return answering, nil
}

type probe struct {
	address string
	status  int
	err     error
}

func (c *Client) probe(ctx context.Context, address string) probe {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, address+"/healthz", nil)
	if err != nil {
		return probe{err: err}
	}
	response, err := c.http.Do(request)
	if err != nil {
		return probe{err: err}
	}
	defer response.Body.Close()
	return probe{address: address, status: response.StatusCode}
}

func (c *Client) attemptsAfter(err error) int {
	if problem, ok := errors.AsType[*Problem](err); ok && problem.Code == "control-plane-moving" {
		return attemptsInMoveMax
	}
	return attemptsMax
}
