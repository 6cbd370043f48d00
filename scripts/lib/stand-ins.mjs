// The rows of the support matrix that the catalogue does not have: stand-ins, builds, and what no suite runs.

export const STAND_INS = [
  [
    'Hetzner, DigitalOcean, AWS',
    'a server that follows the vendors’ API documents, with moto behind EC2 and containers as machines',
    'the vendors’ images, networks and timing; engines other than PostgreSQL, MariaDB, sharded Redis and, on Hetzner, peers',
  ],
  [
    'ClickHouse’s server and package',
    'the vendor’s library (chDB), behind a script that accepts TLS and restarts in place of a reload',
    'the server’s TLS, reloads, clean shutdowns, users created with SQL, the interactive client',
  ],
  [
    'ClickHouse’s replicas',
    'Debian’s ClickHouse 18.16 with ZooKeeper, and simulated machines',
    'Keeper, `Replicated` databases, `ON CLUSTER`, removing and backing up replicas',
  ],
  ['ColumnStore’s and InfluxDB 2’s packages', 'builds from source', 'the vendors’ builds; InfluxDB’s web interface'],
  ['vendors’ apt sources', 'a local package source', 'their packages and keys, also those of extensions and of Adoptium'],
  ['servers', 'containers on one x86-64 host, with at most a few GB of data', 'real power cuts, arm64, AppArmor, raising kernel limits'],
  ['a member’s watchdog', 'Patroni’s driver for tests, whose expiry restarts the container', 'a real device; loading `softdog`'],
  ['a stalled disk under etcd', '`strace`, which holds etcd’s flushes', 'a stall that also holds the store, the database and the system'],
  ['Ubuntu', 'Debian testing with Ubuntu’s tools', 'clusters on Ubuntu'],
  ['Amazon S3', 'MinIO, Garage, and an imitation of EC2’s metadata service', 'web identities and task roles'],
  ['KurrentDB', 'a server of its protocol', 'the real server; moving to it, or giving it a login, under Compose'],
  ['the images `node`, `postgres` and `temporalio/*`', 'images built locally', '`temporal-ui`; the Compose files for other servers'],
  ['two hosts of the control plane', 'both on one host', 'your own Patroni or Temporal cluster, managed or asynchronous databases, multi-host URLs with TLS'],
  ['the CLI on macOS and Windows', 'a simulation on Linux', 'those systems'],
  ['AWS KMS; OpenBao', 'moto; Vault', 'IAM and key policies; OpenBao’s own server'],
  ['public CAs', 'Pebble', 'their rate limits and policies; clients that trust the system’s CAs'],
  ['updates of the Java engines', 'two builds with the same files', 'a change of the release'],
];

export const BUILDS = [
  ['PostgreSQL', '18.6 from conda-forge, and in part 14, 16 and 17; 15.18 from Debian 12; 18.6, 17.10, 16.14 and 14.23 from npm'],
  ['TimescaleDB', '2.19.3 from Debian 13 and from source; 2.31.0 from Debian testing; for upgrades, 2.29.2 from source'],
  ['MySQL', '9.7.4 from Debian unstable; 8.4.2 and 8.0.33 from conda-forge'],
  ['MariaDB', '11.8 from Debian 13; 10.11.19 with Galera 26.4.23 from Debian 12'],
  ['Valkey', '9.1.2 from Debian unstable; 9.1.2 and 8.1.8 from PyPI; in part 9.1.0 from conda-forge and 8.1.1 from Debian 13'],
  ['Redis', '7.0.15 from Debian 12; 8.2.3 from PyPI; in part 8.0.2 from Debian 13'],
  ['Hydra; KeyDB; ColumnStore', '1.1.2; 6.3.4; 6.4.12 with MariaDB 10.11.18; all from source'],
  ['OpenSearch, Kafka, Cassandra', 'the [pinned releases](java-engines.md) on Java 17; Kafka also on 21'],
  ['ClickHouse', '26.7, as a library'],
  ['InfluxDB', '1.6.7 from Debian 12; 2.8.0 from source'],
];

export const NOT_RUN = [
  ['migration', 'managed services; MySQL to MariaDB; their sources other than MySQL 9.7 and MariaDB 10.11; network and disk faults outside PostgreSQL'],
  ['clients', 'Debezium, Maxwell, JDBC drivers, Grafana, Firefox, Safari, screen readers'],
  ['OpenTofu and Terraform 1.11', 'engines other than PostgreSQL; cloud deployments; in Terraform, all but hosts and cloud accounts'],
  ['Docker', 'the pool; peers'],
  ['peers', 'killing workers outside `local`; ColumnStore’s power cuts and alert on locks; deleting credentials in a copy of InfluxDB 2'],
  ['control plane', 'Temporal Cloud; downgrades; recovery and rolling upgrades with systemd'],
  ['tools', '`mamba` and `conda`; conda-forge’s Java and Maven; copy-on-write clones outside btrfs'],
];
