package provider

import (
	"encoding/pem"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hashicorp/terraform-plugin-framework/provider"
	"github.com/hashicorp/terraform-plugin-framework/tfsdk"
)

// configured returns the provider and the text of its diagnostics.
func configured(t *testing.T, settings map[string]string) (*holdfast, string) {
	for _, variable := range []string{"HOLDFAST_API_URL", "HOLDFAST_TOKEN_FILE", "HOLDFAST_PROJECT", "NODE_EXTRA_CA_CERTS"} {
		t.Setenv(variable, "")
	}
	h, config := &holdfast{}, values{}
	for name, value := range settings {
		config.setText(name, value)
	}
	var described provider.SchemaResponse
	var resp provider.ConfigureResponse
	h.Schema(t.Context(), provider.SchemaRequest{}, &described)
	raw := config.object(described.Schema.Type().TerraformType(t.Context()))
	h.Configure(t.Context(), provider.ConfigureRequest{Config: tfsdk.Config{Schema: described.Schema, Raw: raw}}, &resp)
	said := ""
	for _, each := range resp.Diagnostics {
		said += each.Summary() + ": " + each.Detail() + "\n"
	}
	return h, said
}

func fileWith(t *testing.T, content string) string {
	file := filepath.Join(t.TempDir(), "file")
	must(os.WriteFile(file, []byte(content), 0o600))
	return file
}

func TestAPrivateAuthorityIsTrustedOnlyIfItIsNamed(t *testing.T) {
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprintf(w, `{"project":"%s with %s"}`, r.Header.Get("Holdfast-Project"), r.Header.Get("Authorization"))
	}))
	defer server.Close()
	settings := map[string]string{"url": server.URL + "/", "project": "shop", "token_file": fileWith(t, "\ufeffhf_abc\r\n")}
	h, _ := configured(t, settings)
	if _, err := h.Project(t.Context()); err == nil || !strings.Contains(err.Error(), "ca_file") {
		t.Fatalf("without the authority: %v", err)
	}
	settings["ca_file"] = fileWith(t, string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})))
	h, _ = configured(t, settings)
	if got, err := h.Project(t.Context()); got != "shop with Bearer hf_abc" {
		t.Fatalf("with the authority: %q, %v", got, err)
	}
}

func TestBadSettingsAreNamedWithoutRepeatingSecrets(t *testing.T) {
	const url, token = "http://127.0.0.1:0", "hf_secret"
	for wanted, settings := range map[string]map[string]string{
		"Invalid url: Set url":                  {"url": "http://user:" + token + "@127.0.0.1:0", "token": token},
		"Invalid token: Set token_file":         {"url": url},
		"Invalid token: Set either":             {"url": url, "token": token, "token_file": "file"},
		"Invalid token: Expected a token":       {"url": url, "token": token + "\nmore"},
		"Invalid token_file: The file cannot":   {"url": url, "token_file": token},
		"Invalid token_file: Expected a token":  {"url": url, "token_file": fileWith(t, "")},
		"Invalid timeout: Expected a duration":  {"url": url, "token": token, "timeout": "60"},
		"it holds no certificate in PEM format": {"url": url, "token": token, "ca_file": fileWith(t, token)},
	} {
		if _, said := configured(t, settings); !strings.Contains(said, wanted) || strings.Contains(said, token) {
			t.Errorf("wanted %q, got %q", wanted, said)
		}
	}
}

func TestAJumpHostHasOneFullSpelling(t *testing.T) {
	for text, wanted := range map[string]string{
		"Bastion": "deploy@bastion:22", "ssh://jo@bastion:2222": "jo@bastion:2222", "[::1]": "deploy@[::1]:22", "::1": "deploy@[::1]:22",
	} {
		if got := fullJump(text, "deploy"); got != wanted {
			t.Errorf("%s: got %s, wanted %s", text, got, wanted)
		}
	}
}
