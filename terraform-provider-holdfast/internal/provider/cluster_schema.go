package provider

import (
	"context"
	"maps"

	"github.com/hashicorp/terraform-plugin-framework/resource"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema"
	"github.com/hashicorp/terraform-plugin-framework/types"
)

type attributes = map[string]schema.Attribute

// presence builds optional attributes. A computed one can keep its value when it is left out.
type presence struct{ isComputed bool }

var kept, plain = presence{true}, presence{false}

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

func (p presence) objects(description string, fields attributes) schema.Attribute {
	each := schema.NestedAttributeObject{Attributes: fields}
	return schema.ListNestedAttribute{Optional: true, Computed: p.isComputed, NestedObject: each, Description: description}
}

// documentAttributes are the fields of a cluster's document, except its name, databases, users and secrets.
var documentAttributes = attributes{
	"standby_of":         kept.text("Creates the cluster as a standby of the one with this name. No apply switches sites or detaches it."),
	"delay":              kept.text("How late a standby applies commits, such as `4h`, or `0`. Shortening it needs `data-loss`."),
	"engine":             kept.text("Needed to create a cluster that is no standby. It cannot change."),
	"version":            kept.text("The major version. A higher one starts an upgrade."),
	"mode":               kept.text("`single`, `primary-replica`, `multi-primary` or `sharded`."),
	"nodes":              kept.number("The number of nodes."),
	"shards":             kept.number("Mode `sharded`: the number of shards."),
	"replicas_per_shard": kept.number("Mode `sharded`: the replicas of each shard."),
	"replication":        kept.text("`async` or `sync`."),
	"priorities":         kept.pairs("By node name: `preferred`, `normal` or `never`. A node that is left out keeps its priority."),
	"provider_name":      kept.text("The provider of the machines. It cannot change."),
	"region":             kept.text("The provider's region. It cannot change."),
	"plan":               kept.text("The size of the machines, such as `SMALL-1C-1G`."),
	"account":            kept.text("Clouds: the name of the cloud account. It cannot change."),
	"size":               kept.text("Clouds: the machine type."),
	"disk":               kept.text("Clouds: the size of the disk, such as `200GB`."),
	"private":            kept.flag("Clouds: clients connect only in the cloud's private network. It cannot change."),
	"endpoint":           kept.text("Where the proxy runs: `nodes` or `machine`. It cannot change."),
	"address":            kept.text("A floating address. It cannot change."),
	"address_on":         kept.text("`primary`: losing a replica pauses no write. `replica`: pooled connections survive a switchover."),
	"dns_name":           kept.text("A name that the DNS hook points at the endpoint. It cannot change."),
	"hosts":              kept.list("Provider ssh: the ids of the hosts for new nodes. No node moves when it changes."),
	"host_labels":        kept.pairs("Provider ssh: labels that the hosts must have. They cannot change."),
	"zones":              kept.number("Provider ssh: how many zones the nodes must span. It cannot change."),
	"bucket":             kept.text("Engines with their data in a bucket: `s3://bucket/prefix`. It cannot change."),
	"bucket_endpoint":    kept.text("The address of the bucket's service. It cannot change."),
	"bucket_region":      kept.text("The bucket's region. It cannot change."),
	"bucket_key_id":      kept.text("The id of the bucket's access key. Used only to create the cluster."),
	"locale":             kept.text("PostgreSQL: how text is sorted. It cannot change."),
	"encoding":           kept.text("PostgreSQL: the encoding of new databases. It cannot change."),
	"labels":             kept.pairs("All its labels. Others are removed."),
	"parameters":         kept.pairs("All parameters that users have set. Others are reset."),
	"extensions":         kept.list("PostgreSQL: the extensions to install."),
	"allowlist":          kept.list("All addresses and ranges that may connect. `[]` allows any."),
	"pool":               kept.text("`session`, `transaction` or `off`."),
	"acme":               kept.flag("Whether the pooled address has a public certificate for `dns_name`."),
	"backups": kept.object("Where and when the cluster is backed up.", attributes{
		"repositories": schema.ListNestedAttribute{
			Required: true, NestedObject: schema.NestedAttributeObject{Attributes: repositoryAttributes}, Description: "At most one of each kind.",
		},
	}),
	"backup_retention": kept.object("How long scheduled backups are kept. `{}` lets `support_level` decide. Shortening it needs `data-loss`.", attributes{
		"days":    kept.number("For so many days, every backup and the log are kept."),
		"daily":   kept.number("Of so many days, the first backup is kept."),
		"weekly":  kept.number("Of so many weeks, the first backup is kept."),
		"monthly": kept.number("Of so many months, the first backup is kept."),
		"yearly":  kept.number("Of so many years, the first backup is kept."),
	}),
	"second_repository": kept.object("Gets a copy of all backups and the log. `{}` ends that. Its secrets have the key `second`.", secondAttributes()),
	"cdc": kept.object("Turns on change data capture. No apply turns it off, or drops a publication or slot.", attributes{
		"publications": kept.objects("PostgreSQL: publications of all tables of a database.", attributes{
			"name":     schema.StringAttribute{Required: true, Description: "The publication's name."},
			"database": plain.text("Default: `app`."),
		}),
		"slots": kept.objects("PostgreSQL: one slot for each consumer.", attributes{
			"name":     schema.StringAttribute{Required: true, Description: "The slot's name."},
			"database": plain.text("Default: `app`."),
			"plugin":   plain.text("Default: `pgoutput`."),
		}),
	}),
	"window": kept.object("The weekly maintenance window. `{}` removes it.", attributes{
		"day":          kept.text("`monday` to `sunday`."),
		"time":         kept.text("When it opens, such as `03:00`."),
		"time_zone":    kept.text("An IANA name."),
		"length":       kept.text("Such as `2h`."),
		"auto_update":  kept.text("`off`, `on` or `with-downtime`."),
		"auto_reboot":  kept.text("`off`, `on` or `with-downtime`: whether all nodes are rebooted in turn."),
		"reboot_weeks": kept.number("The weeks between two such reboots."),
		"drills":       kept.list("The drills that recur: any of `switchover`, `failover` and `restore`, in this order."),
		"drill_weeks":  kept.number("The weeks between two drills of one kind."),
	}),
	"support_level":          kept.number("1, 2 or 3: how long scheduled backups are kept without `backup_retention`."),
	"termination_protection": kept.flag("Refuses to delete the cluster or to drop its databases."),
	"auto_failover":          kept.flag("Whether a replica takes over from a lost primary."),
	"max_loss_bytes":         kept.text("How far behind a replica may be to take over, such as `16MB`."),
	"failovers_per_hour":     kept.number("After this many, automatic failover is turned off."),
	"replace_after_ms":       kept.text("After how long a lost node is replaced, such as `30m`."),
	"max_lag_ms":             kept.text("How far behind a replica may be to serve reads, such as `30s`."),
	"disk_limit_bytes":       kept.text("Clouds: up to which size disks grow automatically, such as `1TB`."),
	"alternative_names":      kept.list("Further names and addresses for the certificates."),
}

var repositoryAttributes = attributes{
	"kind":        schema.StringAttribute{Required: true, Description: "`s3`, `borg`, `local`, or `default` for the default repository."},
	"url":         kept.text("`s3://bucket/prefix`, `ssh://user@host:port/path` or a folder."),
	"endpoint":    kept.text("The URL of an S3-compatible service."),
	"region":      kept.text("The bucket's region."),
	"path_style":  kept.flag("S3: whether the bucket is named in the path."),
	"checksums":   kept.flag("S3: `false` for services that refuse CRC32 headers."),
	"host_key":    kept.text("Over SSH: the server's public key."),
	"remote_path": kept.text("Borg over SSH: the program on the server."),
	"every":       kept.text("The time between backups, such as `1d`, or `off`."),
	"at":          kept.text("The time of day in UTC, such as `02:00`."),
	"login": kept.object("The parts of a login that are not secret.", attributes{
		"machine_role":      plain.flag("Use each machine's own role instead of a key."),
		"confine_nodes":     plain.flag("Give the nodes a login that reaches only their cluster's backups."),
		"role_arn":          plain.text("A role to assume."),
		"sts_endpoint":      plain.text("The service that grants the role."),
		"metadata_endpoint": plain.text("The nodes' metadata service, if it is not the usual one."),
	}),
}

func secondAttributes() attributes {
	fields := maps.Clone(repositoryAttributes)
	delete(fields, "every")
	delete(fields, "at")
	fields["kind"] = kept.text("`s3`, `borg` or `local`.")
	return fields
}

// loginAttributes are not in `backups`, because a computed attribute cannot hold a write-only one.
var loginAttributes = attributes{
	"access_key_id":     secret("S3: the id of the access key."),
	"secret_access_key": secret("S3: its secret."),
	"external_id":       secret("S3: the external id of the role."),
	"ssh_private_key":   secret("Over SSH: the key."),

	"node_access_key_id":     secret("S3: the id of the key of confined nodes."),
	"node_secret_access_key": secret("S3: its secret."),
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
		"allow": plain.list("What changes may cause: `downtime`, `data-loss`, `lockout`, `preview`, `superuser`."),
		"planned_changes": schema.ListAttribute{
			Computed: true, ElementType: types.StringType, Description: "The changes of the plan, in order. No others are applied. The next run empties it.",
		},
		"planned_removals": schema.ListAttribute{
			Computed: true, ElementType: types.StringType, Description: "Those changes of the plan that destroy something, such as a node. No others may.",
		},
		"backup_logins_wo": schema.MapNestedAttribute{
			Optional: true, Sensitive: true, WriteOnly: true, NestedObject: logins, Description: "The secrets of backup repositories, by their `kind`, or `second`.",
		},
		"bucket_secret_wo":   secret("The secret of `bucket_key_id`. Used only to create the cluster."),
		"secrets_wo_version": plain.number("Change it to replace the stored logins of backup repositories."),
	}
	for _, more := range []attributes{documentAttributes, addressAttributes} {
		maps.Copy(resp.Schema.Attributes, more)
	}
}
