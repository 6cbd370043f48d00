package api

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"testing"
)

func closedAddress() string {
	server := httptest.NewServer(nil)
	server.Close()
	return server.URL
}

func TestAChangeGoesOnlyToAnAddressThatAnswers(t *testing.T) {
	client, requests := scripted(t, reply(200, "{}"), hangUp, reply(200, "{}"), accepted)
	silent, asked := scripted(t, func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() })
	client.settings.URL = silent.settings.URL + "/, " + closedAddress() + "," + client.settings.URL
	if _, err := client.Start(t.Context(), change(), nil); err != nil {
		t.Fatal(err)
	}
	if sent := requests(); len(sent) != 4 || keyOf(sent[1]) == "" || keyOf(sent[1]) != keyOf(sent[3]) {
		t.Errorf("got %v", sent)
	}
	for _, request := range asked() {
		if request.URL.Path != "/healthz" || request.Header.Get("Authorization") != "" {
			t.Errorf("the silent server got %v", request)
		}
	}
}

func TestAChangeIsNotInDoubtIfNoAddressAnswers(t *testing.T) {
	client, _ := scripted(t, hangUp)
	client.settings.URL += "," + client.settings.URL
	err := client.Change(t.Context(), change(), nil)
	if _, isInDoubt := errors.AsType[*InDoubt](err); isInDoubt || !errors.Is(err, errNoAddress) {
		t.Errorf("got %v", err)
	}
}
