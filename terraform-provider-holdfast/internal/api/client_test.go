package api

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"
)

// scripted returns a client of a server that gives the responses in order, and a function that lists the requests so far.
func scripted(t *testing.T, responses ...http.HandlerFunc) (*Client, func() []*http.Request) {
	var lock sync.Mutex
	var requests []*http.Request
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		lock.Lock()
		requests = append(requests, r)
		respond := responses[min(len(requests), len(responses))-1]
		lock.Unlock()
		respond(w, r)
	}))
	t.Cleanup(server.Close)
	client, err := New(Settings{URL: server.URL, Token: "token"})
	if err != nil {
		t.Fatal(err)
	}
	client.delay = time.Millisecond
	return client, func() []*http.Request {
		lock.Lock()
		defer lock.Unlock()
		return requests
	}
}

func reply(status int, body string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(status)
		fmt.Fprint(w, body)
	}
}

func TestNamesTheInstalledCommandOnlyInOwnSentences(t *testing.T) {
	const body = `{"detail":"Run \"it\": @ up","warnings":["@ a","b, @ c"],"parameters":{"x":"run ./holdfast up"}}`
	got := string(withInstalledCommand([]byte(strings.ReplaceAll(body, "@", "./holdfast"))))
	if want := strings.ReplaceAll(body, "@", "holdfast"); got != want {
		t.Fatalf("got %s, want %s", got, want)
	}
}

func hangUp(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }

func change() Request {
	return Request{Method: http.MethodPost, Path: "/v1/clusters", Body: map[string]any{}}
}

var accepted = reply(202, `{"operation":{"id":"op-1","state":"accepted","cluster":{"id":"cl-1"}}}`)

func keyOf(request *http.Request) string { return request.Header.Get("Idempotency-Key") }

func TestALostResponseIsAskedForAgainWithTheSameKey(t *testing.T) {
	client, requests := scripted(t, hangUp, reply(409, `{"code":"request-in-progress"}`), reply(504, "gateway"), accepted)
	result, err := client.Start(t.Context(), change(), nil)
	if err != nil || result.Operation.ID != "op-1" || len(requests()) != 4 {
		t.Fatalf("got %v, %v after %d requests", result, err, len(requests()))
	}
	for _, request := range requests() {
		if keyOf(request) == "" || keyOf(request) != keyOf(requests()[0]) {
			t.Errorf("key %q, first %q", keyOf(request), keyOf(requests()[0]))
		}
	}
}

func TestARefusalAfterALostResponseSettlesNothing(t *testing.T) {
	client, _ := scripted(t, hangUp, reply(409, `{"code":"cluster-busy","detail":"Busy."}`))
	_, err := client.Start(t.Context(), change(), nil)
	if HasCode(err, "cluster-busy") || !strings.Contains(err.Error(), "may have been made") {
		t.Fatal(err)
	}
}

func TestRepeatsAreLimited(t *testing.T) {
	client, requests := scripted(t, reply(503, `{"code":"not-ready"}`))
	if err := client.Get(t.Context(), "/v1/session", nil); !HasCode(err, "not-ready") || len(requests()) != attemptsMax {
		t.Fatalf("got %v after %d requests", err, len(requests()))
	}
}

func TestAnInterruptDoesNotLoseTheResponseOfAChange(t *testing.T) {
	ctx, interrupt := context.WithCancel(t.Context())
	client, _ := scripted(t, func(w http.ResponseWriter, r *http.Request) {
		interrupt()
		accepted(w, r)
	})
	if result, err := client.Start(ctx, change(), nil); err != nil || result.Operation.Cluster.ID != "cl-1" {
		t.Fatalf("got %v, %v", result, err)
	}
}

func TestARedirectIsNotFollowed(t *testing.T) {
	client, requests := scripted(t, http.RedirectHandler("/elsewhere", http.StatusTemporaryRedirect).ServeHTTP, accepted)
	if _, err := client.Start(t.Context(), change(), nil); !HasCode(err, unexpectedAnswer) || len(requests()) != 1 {
		t.Fatalf("got %v after %d requests", err, len(requests()))
	}
}

func TestABusyClusterIsAskedAgainAfterItsOperationEvenIfThatFails(t *testing.T) {
	busy := reply(409, `{"code":"cluster-busy","operationId":"op-0"}`)
	client, requests := scripted(t, busy, reply(200, `{"state":"running"}`), reply(200, `{"state":"undone","endedAt":"now"}`), accepted)
	result, err := client.StartWhenFree(t.Context(), change(), nil)
	if all := requests(); err != nil || result.Operation.ID != "op-1" || all[2].URL.Path != "/v1/operations/op-0" || keyOf(all[0]) == keyOf(all[3]) {
		t.Fatalf("got %v, %v after %v", result, err, all)
	}
}

func TestOnlyAnOperationThatHasEndedCountsAsFailed(t *testing.T) {
	for body, wanted := range map[string]bool{
		`{"state":"undone","endedAt":"now","problem":{"message":"Disk full."}}`: true,
		`{"state":"stuck","stuck":{"problem":{"message":"Disk full."}}}`:        false,
	} {
		client, _ := scripted(t, reply(200, body))
		err := client.Await(t.Context(), "op-1")
		if _, hasFailed := errors.AsType[*Failed](err); hasFailed != wanted || !strings.Contains(err.Error(), "Disk full.") {
			t.Errorf("%s: %v", body, err)
		}
	}
}

func TestAnInterruptDoesNotEndTheRepeatsOfAChangeInDoubt(t *testing.T) {
	ctx, interrupt := context.WithCancel(t.Context())
	client, _ := scripted(t, func(w http.ResponseWriter, r *http.Request) {
		interrupt()
		hangUp(w, r)
	}, reply(503, `{"code":"not-ready"}`), accepted)
	if result, err := client.Start(ctx, change(), nil); err != nil || result.Operation.Cluster.ID != "cl-1" {
		t.Fatalf("got %v, %v", result, err)
	}
}

func TestOnlyAPathOfTheAPIIsRequested(t *testing.T) {
	client, requests := scripted(t, accepted)
	for _, path := range []string{"/other", "", "/v1"} {
		_, err := client.Start(t.Context(), Request{Method: http.MethodPost, Path: path}, nil)
		if err == nil || !strings.Contains(err.Error(), "/v1/") || strings.Contains(err.Error(), "may have been made") || len(requests()) > 0 {
			t.Errorf("%q: got %v after %d requests", path, err, len(requests()))
		}
	}
}

func TestTheRepeatsAfterAnInterruptEnd(t *testing.T) {
	ctx, interrupt := context.WithCancel(t.Context())
	client, requests := scripted(t, func(w http.ResponseWriter, r *http.Request) {
		interrupt()
		hangUp(w, r)
	})
	client.delay, client.grace = time.Hour, time.Millisecond
	_, err := client.Start(ctx, change(), nil)
	if _, isInDoubt := errors.AsType[*InDoubt](err); !isInDoubt || len(requests()) != 1 {
		t.Fatalf("got %v after %d requests", err, len(requests()))
	}
}

func TestAChangeIsInDoubtIfTheServerDiesOnAReusedConnection(t *testing.T) {
	var server *httptest.Server
	server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodGet {
			server.Listener.Close()
			hangUp(w, r)
		}
	}))
	t.Cleanup(server.Close)
	client, _ := scripted(t)
	client.settings.URL = server.URL
	if err := client.Get(t.Context(), Path("clusters"), nil); err != nil {
		t.Fatal(err)
	}
	err := client.Change(t.Context(), change(), nil)
	if _, isInDoubt := errors.AsType[*InDoubt](err); !isInDoubt {
		t.Errorf("got %v", err)
	}
}
