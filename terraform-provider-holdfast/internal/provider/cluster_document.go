package provider

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/hashicorp/terraform-plugin-framework/path"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema"
	"github.com/hashicorp/terraform-plugin-go/tftypes"

	"terraform-provider-holdfast/internal/api"
)

// wanted is a configuration as the API compares it.
type wanted struct {
	document api.Document
	allow    []string
	// The document refers to each secret by its key here, in the place of a variable's name.
	secrets map[string]string
}

// emptyMeans has the words for which `{}` stands, by attribute.
var emptyMeans = map[string]string{"window": "off", "backup_retention": "preset", "second_repository": "off"}

// documentOf leaves out the attributes that are null or not fully known.
func documentOf(cluster values) api.Document {
	document := api.Document{"name": cluster.text("name")}
	for name := range documentAttributes {
		if cluster.has(name) && cluster[name].IsFullyKnown() {
			document[fieldName(name)] = toJSON(cluster[name])
		}
	}
	for name, word := range emptyMeans {
		if object, ok := document[fieldName(name)].(map[string]any); ok && len(object) == 0 {
			document[fieldName(name)] = word
		}
	}
	if hosts, ok := document["hosts"].([]any); ok && len(hosts) == 0 {
		delete(document, "hosts")
	}
	return document
}

func wantedOf(config values) wanted {
	w := wanted{document: documentOf(config), allow: config.texts("allow"), secrets: map[string]string{}}
	refer := func(owner values, name string) map[string]any {
		key := fmt.Sprintf("SECRET_%d", len(w.secrets))
		w.secrets[key] = owner.text(name)
		return map[string]any{"env": key}
	}
	if config.has("bucket_secret_wo") {
		w.document["bucketSecret"] = refer(config, "bucket_secret_wo")
	}
	for kind, secrets := range loginsOf(config) {
		repository := repositoryOf(w.document, kind)
		if repository == nil {
			continue
		}
		login := map[string]any{}
		if plain, ok := repository["login"].(map[string]any); ok {
			login = plain
		}
		for name := range secrets {
			if secrets.has(name) {
				login[fieldName(name)] = refer(secrets, name)
			}
		}
		repository["login"] = login
	}
	return w
}

// loginsOf returns the known entries of backup_logins_wo.
func loginsOf(config values) map[string]values {
	logins := map[string]values{}
	if config["backup_logins_wo"].IsKnown() {
		for kind, login := range valuesOf(config["backup_logins_wo"]) {
			if login.IsKnown() && !login.IsNull() {
				logins[kind] = valuesOf(login)
			}
		}
	}
	return logins
}

// second stands in the place of the second repository's kind.
const second = "second"

// repositoryOf returns nil if the document lists none of the kind.
func repositoryOf(document api.Document, kind string) map[string]any {
	if kind == second {
		repository, _ := document["secondRepository"].(map[string]any)
		return repository
	}
	backups, _ := document["backups"].(map[string]any)
	repositories, _ := backups["repositories"].([]any)
	for _, each := range repositories {
		if repository, ok := each.(map[string]any); ok && repository["kind"] == kind {
			return repository
		}
	}
	return nil
}

// attributesOf converts an exported document. The name is not included.
func attributesOf(ctx context.Context, document api.Document) (values, error) {
	result := values{}
	for name, attribute := range documentAttributes {
		given := document[fieldName(name)]
		if word, ok := emptyMeans[name]; ok && given == word {
			given = map[string]any{}
		}
		value, err := fromJSON(given, attribute.GetType().TerraformType(ctx))
		if err != nil {
			return nil, fmt.Errorf("%s: %w", name, err)
		}
		result[name] = value
	}
	return result, nil
}

// digestOf tells whether a cluster has changed. Its databases and users do not count.
func digestOf(document api.Document) string {
	own := maps.Clone(document)
	delete(own, "databases")
	delete(own, "users")
	encoded, err := json.Marshal(own)
	must(err)
	return fmt.Sprintf("%x", sha256.Sum256(encoded))
}

// addressesOf returns the address attributes. Without an endpoint it keeps prior's node while that is in service, so that a failover is no change.
func addressesOf(cluster api.Cluster, prior values) values {
	var host string
	ports := map[string]int64{"port": 0, "read_only_port": 0, "pooled_port": 0}
	if endpoint := cluster.Endpoint; endpoint != nil {
		host, ports["port"], ports["read_only_port"], ports["pooled_port"] = endpoint.Host, endpoint.ReadWritePort, endpoint.ReadOnlyPort, endpoint.PooledPort
	} else if len(cluster.Seeds) > 0 {
		at := 0
		if prior.text("host") != "" && prior.has("port") {
			at = max(0, slices.Index(cluster.Seeds, net.JoinHostPort(prior.text("host"), fmt.Sprint(toJSON(prior["port"])))))
		}
		if seed, err := netip.ParseAddrPort(cluster.Seeds[at]); err == nil {
			host, ports["port"] = seed.Addr().String(), int64(seed.Port())
		}
	}
	result := values{}
	result.setText("host", host)
	for name, port := range ports {
		result[name] = tftypes.NewValue(tftypes.Number, nil)
		if port != 0 {
			result[name] = tftypes.NewValue(tftypes.Number, port)
		}
	}
	return result
}

// pathOf returns the attribute for a field of a document, such as `backups.repositories.0.url`. It stops at the last one that the schema has.
func pathOf(ctx context.Context, field string) path.Path {
	kind, result := documentType(ctx), path.Empty()
	for step := range strings.SplitSeq(field, ".") {
		var next tftypes.Type
		switch container := kind.(type) {
		case tftypes.Object:
			for name, each := range container.AttributeTypes {
				if fieldName(name) == step {
					result, next = result.AtName(name), each
				}
			}
		case tftypes.List:
			if index, err := strconv.Atoi(step); err == nil {
				result, next = result.AtListIndex(index), container.ElementType
			}
		}
		kind = next
	}
	if len(result.Steps()) == 0 {
		return path.Root("name")
	}
	return result
}

func documentType(ctx context.Context) tftypes.Type {
	return schema.Schema{Attributes: documentAttributes}.Type().TerraformType(ctx)
}
