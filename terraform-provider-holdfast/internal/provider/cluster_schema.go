package provider

import (
	"context"
	"maps"

	"github.com/hashicorp/terraform-plugin-framework/resource"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema"
	"github.com/hashicorp/terraform-plugin-framework/types"
)

type attributes = map[string]schema.Attribute

// presence builds optional attributes. Those at the top are computed too, so that one that is left out keeps what an import has read.
type presence struct{ isComputed bool }

var top, nested = presence{true}, presence{false}

func (p presence) text(description string) schema.Attribute {
	return schema.StringAttribute{Optional: true, Computed: p.isComputed, Description: description}
}

func (p presence) number(description string) schema.Attribute {
	return schema.Int64Attribute{Optional: true, Computed: p.isComputed, Description: description}
}

func (p presence) flag(description string) schema.Attribute {
	return schema.BoolAttribute{Optional: true, Computed: p.isComputed, Description: description}
}

func (p presence) list(description string) schema.Attribute {
	return schema.ListAttribute{Optional: true, Computed: p.isComputed, ElementType: types.StringType, Description: description}
}

func (p presence) pairs(description string) schema.Attribute {
	return schema.MapAttribute{Optional: true, Computed: p.isComputed, ElementType: types.StringType, Description: description}
}

func (p presence) object(description string, fields attributes) schema.Attribute {
	return schema.SingleNestedAttribute{Optional: true, Computed: p.isComputed, Attributes: fields, Description: description}
}

// documentAttributes are the fields of a cluster's document, except its name, databases, users and secrets.
var documentAttributes = attributes{
	"engine":             top.text("Needed to create the cluster. It cannot change."),
	"version":            top.text("The major version. A higher one starts an upgrade."),
	"mode":               top.text("`single`, `primary-replica`, `multi-primary` or `sharded`."),
	"nodes":              top.number("The number of nodes."),
	"shards":             top.number("Mode `sharded`: the number of shards."),
	"replicas_per_shard": top.number("Mode `sharded`: the replicas of each shard."),
	"replication":        top.text("`async` or `sync`."),
	"provider_name":      top.text("The provider of the machines. It cannot change."),
	"region":             top.text("The provider's region. It cannot change."),
	"plan":               top.text("The size of the machines, such as `SMALL-1C-1G`."),
	"account":            top.text("Clouds: the name of the cloud account. It cannot change."),
	"size":               top.text("Clouds: the machine type."),
	"disk":               top.text("Clouds: the size of the disk, such as `200GB`."),
	"endpoint":           top.text("Where the proxy runs: `nodes` or `machine`. It cannot change."),
	"address":            top.text("A floating address. It cannot change."),
	"dns_name":           top.text("A name that the DNS hook points at the endpoint. It cannot change."),
	"hosts":              top.list("Provider ssh: the ids of the hosts for new nodes. No node moves when it changes."),
	"host_labels":        top.pairs("Provider ssh: labels that the hosts must have. They cannot change."),
	"zones":              top.number("Provider ssh: how many zones the nodes must span. It cannot change."),
	"bucket":             top.text("Engines with their data in a bucket: `s3://bucket/prefix`. It cannot change."),
	"bucket_endpoint":    top.text("The address of the bucket's service. It cannot change."),
	"bucket_region":      top.text("The bucket's region. It cannot change."),
	"bucket_key_id":      top.text("The id of the bucket's access key. Used only to create the cluster."),
	"locale":             top.text("PostgreSQL: how text is sorted. It cannot change."),
	"encoding":           top.text("PostgreSQL: the encoding of new databases. It cannot change."),
	"parameters":         top.pairs("All parameters that users have set. Others are reset."),
	"extensions":         top.list("PostgreSQL: the extensions to install."),
	"allowlist":          top.list("All addresses and ranges that may connect. `[]` allows any."),
	"pool":               top.text("`session`, `transaction` or `off`."),
	"backups": top.object("Where and when the cluster is backed up.", attributes{
		"repositories": schema.ListNestedAttribute{
			Required: true, NestedObject: schema.NestedAttributeObject{Attributes: repositoryAttributes}, Description: "At most one of each kind.",
		},
	}),
	"window": top.object("The weekly maintenance window. `{}` removes it.", attributes{
		"day":         nested.text("`monday` to `sunday`."),
		"time":        nested.text("When it opens, such as `03:00`."),
		"time_zone":   nested.text("An IANA name."),
		"length":      nested.text("Such as `2h`."),
		"auto_update": nested.text("`off`, `on` or `with-downtime`."),
	}),
	"support_level":          top.number("1, 2 or 3: how long scheduled backups are kept."),
	"termination_protection": top.flag("Refuses to delete the cluster or to drop its databases."),
	"auto_failover":          top.flag("Whether a replica takes over from a lost primary."),
	"max_loss_bytes":         top.text("How far behind a replica may be to take over, such as `16MB`."),
	"failovers_per_hour":     top.number("After this many, automatic failover is turned off."),
	"replace_after_ms":       top.text("After how long a lost node is replaced, such as `30m`."),
	"max_lag_ms":             top.text("How far behind a replica may be to serve reads, such as `30s`."),
	"disk_limit_bytes":       top.text("Clouds: up to which size disks grow automatically, such as `1TB`."),
	"alternative_names":      top.list("Further names and addresses for the certificates."),
}

var repositoryAttributes = attributes{
	"kind":        schema.StringAttribute{Required: true, Description: "`s3`, `borg`, `local`, or `default` for the default repository."},
	"url":         nested.text("`s3://bucket/prefix`, `ssh://user@host:port/path` or a folder."),
	"endpoint":    nested.text("The URL of an S3-compatible service."),
	"region":      nested.text("The bucket's region."),
	"path_style":  nested.flag("S3: whether the bucket is named in the path."),
	"checksums":   nested.flag("S3: `false` for services that refuse CRC32 headers."),
	"host_key":    nested.text("Over SSH: the server's public key."),
	"remote_path": nested.text("Borg over SSH: the program on the server."),
	"every":       nested.text("The time between backups, such as `1d`, or `off`."),
	"at":          nested.text("The time of day in UTC, such as `02:00`."),
	"login": nested.object("The parts of an S3 login that are not secret.", attributes{
		"machine_role":      nested.flag("Use each machine's own role instead of a key."),
		"role_arn":          nested.text("A role to assume."),
		"sts_endpoint":      nested.text("The service that grants the role."),
		"metadata_endpoint": nested.text("The nodes' metadata service, if it is not the usual one."),
	}),
}

// loginAttributes are not in `backups`, because a computed attribute cannot hold a write-only one.
var loginAttributes = attributes{
	"access_key_id":     secret("S3: the id of the access key."),
	"secret_access_key": secret("S3: its secret."),
	"external_id":       secret("S3: the external id of the role."),
	"ssh_private_key":   secret("Over SSH: the key."),
}

var addressAttributes = attributes{
	"host":           schema.StringAttribute{Computed: true, Description: "What clients connect to. Without an endpoint, one of the nodes."},
	"port":           schema.Int64Attribute{Computed: true, Description: "The read-write port."},
	"read_only_port": schema.Int64Attribute{Computed: true, Description: "The read-only port. Null without an endpoint."},
	"pooled_port":    schema.Int64Attribute{Computed: true, Description: "The pool's port. Null without a pool."},
}

func (r clusterResource) Schema(_ context.Context, _ resource.SchemaRequest, resp *resource.SchemaResponse) {
	resp.Schema.Description = "A cluster. An argument that is left out is left alone."
	logins := schema.NestedAttributeObject{Attributes: loginAttributes}
	resp.Schema.Attributes = attributes{
		"id":    schema.StringAttribute{Computed: true, Description: "The cluster's id."},
		"name":  schema.StringAttribute{Required: true, Description: "The cluster's name. It cannot change."},
		"allow": nested.list("What changes may cause: `downtime`, `data-loss`, `lockout`, `preview`."),
		"planned_changes": schema.ListAttribute{
			Computed: true, ElementType: types.StringType, Description: "The changes of the plan, in order. No others are applied.",
		},
		"planned_removals": schema.ListAttribute{
			Computed: true, ElementType: types.StringType, Description: "Those changes of the plan that destroy something, such as a node. No others may.",
		},
		"backup_logins_wo": schema.MapNestedAttribute{
			Optional: true, Sensitive: true, WriteOnly: true, NestedObject: logins, Description: "The secrets of backup repositories, by their `kind`.",
		},
		"bucket_secret_wo":   secret("The secret of `bucket_key_id`. Used only to create the cluster."),
		"secrets_wo_version": nested.number("Change it to replace the stored logins of backup repositories."),
	}
	for _, more := range []attributes{documentAttributes, addressAttributes} {
		maps.Copy(resp.Schema.Attributes, more)
	}
}
