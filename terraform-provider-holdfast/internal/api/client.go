// Package api is a client of Holdfast's HTTP API. It logs nothing, since requests and responses hold secrets.
package api

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"time"
)

const (
	// The API may check a host or a repository before it responds.
	attemptTimeout   = 3 * time.Minute
	responseBytesMax = 32 << 20
	// With doubling delays, a restart of the API may take about half a minute.
	attemptsMax = 8
	// One more doubles that, for another member of the control plane to take over.
	attemptsInMoveMax = 9
	// Reason is recorded in the events of every change.
	Reason = "Applied with OpenTofu or Terraform."
)

// Settings say which API a client calls, and as whom.
type Settings struct {
	// URL is one address, or several of one installation with commas between them.
	URL, Token, Project string
	// Authorities holds PEM certificates that are trusted besides those of the system.
	Authorities []byte
}

// Client is safe for concurrent use.
type Client struct {
	settings Settings
	http     *http.Client
	delay    time.Duration
	// grace is how long a change in doubt is still repeated after an interrupt or a time-out.
	grace     time.Duration
	turnsByID sync.Map
}

// Request has the form of a change's request in a comparison.
type Request struct {
	Method  string            `json:"method"`
	Path    string            `json:"path"`
	Headers map[string]string `json:"headers"`
	Body    map[string]any    `json:"body"`
}

// New returns an error if the authorities hold no certificate.
func New(settings Settings) (*Client, error) {
	transport := http.DefaultTransport.(*http.Transport).Clone()
	if settings.Authorities != nil {
		roots, err := x509.SystemCertPool()
		if err != nil {
			return nil, fmt.Errorf("the system's certificates cannot be read: %w", err)
		}
		if !roots.AppendCertsFromPEM(settings.Authorities) {
			return nil, errors.New("it holds no certificate in PEM format")
		}
		transport.TLSClientConfig = &tls.Config{RootCAs: roots}
	}
	settings.URL = strings.TrimRight(settings.URL, "/")
	// A redirect would send the secrets in a request's body to another address.
	stay := func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	client := &http.Client{Transport: transport, CheckRedirect: stay, Timeout: attemptTimeout}
	return &Client{settings: settings, http: client, delay: 250 * time.Millisecond, grace: time.Minute}, nil
}

// Path joins segments below /v1, and escapes each.
func Path(segments ...string) string {
	path := "/v1"
	for _, segment := range segments {
		path += "/" + url.PathEscape(segment)
	}
	return path
}

// Get decodes the response into result. A refusal is returned as a *Problem.
func (c *Client) Get(ctx context.Context, path string, result any) error {
	return c.repeat(ctx, Request{Method: http.MethodGet, Path: path}, "", result)
}

// Change sends a request with a reason and an idempotency key, and repeats it with that key while there is no answer.
// Once it was sent, cancelling ctx ends neither the attempt nor, at first, the repeats: the caller must learn what it has created.
func (c *Client) Change(ctx context.Context, request Request, result any) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	if request.Body == nil {
		separator := "?"
		if strings.Contains(request.Path, "?") {
			separator = "&"
		}
		request.Path += separator + "reason=" + url.QueryEscape(Reason)
	} else {
		request.Body["reason"] = Reason
	}
	return c.repeat(ctx, request, rand.Text(), result)
}

func (c *Client) repeat(ctx context.Context, request Request, key string, result any) error {
	// Some paths come from a response. Appended to the URL, other text could name another host.
	if !strings.HasPrefix(request.Path, "/v1/") {
		return fmt.Errorf("the path %q does not begin with /v1/, so nothing was sent. Check the provider's url", request.Path)
	}
	attemptCtx, pauseCtx := ctx, ctx
	if key != "" {
		attemptCtx = context.WithoutCancel(ctx)
	}
	patient, release := outlasting(ctx, c.grace)
	defer release()
	isInDoubt := false
	for attempt := 1; ; attempt++ {
		err := c.attempt(attemptCtx, request, key, result)
		if err == nil {
			return nil
		}
		if key != "" && mayHaveWorked(err) {
			isInDoubt, attemptCtx, pauseCtx = true, patient, patient
		}
		if isTransient(err) && attempt < c.attemptsAfter(err) && pause(pauseCtx, c.delay<<(attempt-1)) == nil {
			continue
		}
		if isInDoubt {
			return &InDoubt{err}
		}
		return err
	}
}

// outlasting returns a context that ends when grace has passed after the end of ctx.
func outlasting(ctx context.Context, grace time.Duration) (context.Context, func()) {
	patient, cancel := context.WithCancel(context.WithoutCancel(ctx))
	stop := context.AfterFunc(ctx, func() { time.AfterFunc(grace, cancel) })
	return patient, func() {
		stop()
		cancel()
	}
}

func (c *Client) attempt(ctx context.Context, request Request, key string, result any) error {
	address, err := c.address(ctx)
	if err != nil {
		return &unanswered{c.settings.URL, err}
	}
	sent, err := c.build(ctx, address, request, key)
	if err != nil {
		return err
	}
	response, err := c.http.Do(sent)
	if err != nil {
		return &unanswered{c.settings.URL, err}
	}
	defer response.Body.Close()
	body, err := io.ReadAll(io.LimitReader(response.Body, responseBytesMax))
	if err != nil {
		return &unanswered{c.settings.URL, err}
	}
	body = withInstalledCommand(body)
	if response.StatusCode >= 300 {
		return problemOf(c.settings.URL, response.StatusCode, body)
	}
	if result == nil || response.StatusCode == http.StatusNoContent {
		return nil
	}
	decoder := json.NewDecoder(bytes.NewReader(body))
	decoder.UseNumber()
	if err := decoder.Decode(result); err != nil {
		return fmt.Errorf("the response of %s is not what Holdfast's API sends (%w). Check the provider's url", c.settings.URL, err)
	}
	return nil
}

func (c *Client) build(ctx context.Context, address string, request Request, key string) (*http.Request, error) {
	var body []byte
	if request.Body != nil {
		var err error
		if body, err = json.Marshal(request.Body); err != nil {
			return nil, err
		}
	}
	sent, err := http.NewRequestWithContext(ctx, request.Method, address+request.Path, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	for name, value := range request.Headers {
		sent.Header.Set(name, value)
	}
	sent.Header.Set("Authorization", "Bearer "+c.settings.Token)
	sent.Header.Set("User-Agent", "terraform-provider-holdfast")
	if body != nil {
		sent.Header.Set("Content-Type", "application/json")
	}
	if key != "" {
		// With the canonical spelling, net/http repeats the request by itself, and hides that an attempt may have worked.
		sent.Header["idempotency-key"] = []string{key}
	}
	if c.settings.Project != "" {
		sent.Header.Set("Holdfast-Project", c.settings.Project)
	}
	return sent, nil
}

func isTransient(err error) bool {
	if problem, ok := errors.AsType[*Problem](err); ok {
		isGateway := problem.Status >= 502 && problem.Status <= 504 && problem.Code != "cloud-unavailable"
		return isGateway || problem.Status == http.StatusTooManyRequests || problem.Code == "request-in-progress"
	}
	_, isUnanswered := errors.AsType[*unanswered](err)
	return isUnanswered && !isUntrusted(err)
}

// mayHaveWorked reports whether the API may have carried out a request that ended with err.
func mayHaveWorked(err error) bool {
	if problem, ok := errors.AsType[*Problem](err); ok {
		isFromProxy := problem.Code == unexpectedAnswer && (problem.Status == 502 || problem.Status == 504)
		return isFromProxy || problem.Code == "event-store-unavailable" || problem.Code == "request-in-progress"
	}
	network, ok := errors.AsType[*net.OpError](err)
	return !(ok && network.Op == "dial") && !isUntrusted(err) && !errors.Is(err, errNoAddress)
}

func isUntrusted(err error) bool {
	_, ok := errors.AsType[*tls.CertificateVerificationError](err)
	return ok
}

func pause(ctx context.Context, duration time.Duration) error {
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(duration):
		return nil
	}
}
