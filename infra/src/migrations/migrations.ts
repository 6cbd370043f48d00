/** One change to the tables. Its version is its place in the list, from 1. It runs in one transaction. */
export interface Migration {
  /**
   * Whether a program that does not know this migration must not start after it. False for a new table, an index, or a column
   * with a default. True when something that the previous release uses is dropped, renamed or changes its meaning.
   */
  readonly breaksOlderPrograms: boolean;
  readonly sql: string;
}

/** All tables except the read models, which are rebuilt from the facts. Append to this list; never change a released entry. */
export const MIGRATIONS: readonly Migration[] = [
  // `tx` is the writing transaction. It tells a reader which facts may still be joined by others of a lower position.
  {
    breaksOlderPrograms: false,
    sql: `
      create schema if not exists event_store;
      create table event_store.events (
        global_position bigint generated always as identity primary key,
        tx xid8 not null default pg_current_xact_id(),
        stream text not null,
        version bigint not null,
        event_id uuid not null,
        type text not null,
        schema_version int not null,
        data jsonb not null,
        meta jsonb not null,
        at timestamptz not null default clock_timestamp(),
        constraint stream_version unique (stream, version),
        constraint event_id unique (event_id)
      );
      create index events_order on event_store.events (tx, global_position);

      create function event_store.refuse_change() returns trigger language plpgsql as
        $$ begin raise exception 'Facts are never changed.' using errcode = 'insufficient_privilege'; end $$;
      create trigger never_changed before update or delete on event_store.events for each row execute function event_store.refuse_change();
      create trigger never_truncated before truncate on event_store.events execute function event_store.refuse_change();`,
  },
  // Snapshots. The condition of `operation_bounds` is IS_OPERATION_BOUND of the event store.
  {
    breaksOlderPrograms: false,
    sql: `
      create index operation_bounds on event_store.events ((data ->> 'operationId')) where type in ('OperationAccepted', 'OperationSucceeded', 'OperationFailed', 'OperationCancelled', 'OperationUndone');
      create index stream_beginnings on event_store.events (stream collate "C") where version = 0;
      create table event_store.stream_states (
        stream text not null,
        name text not null,
        shape int not null,
        version bigint not null,
        event_id uuid not null,
        at timestamptz not null,
        began_at timestamptz not null,
        state json not null,
        primary key (stream, name, shape, version)
      );`,
  },
  // What the watchers say of nodes, and who watches which cluster until when: see infra/src/read-models/node-readings.ts.
  {
    breaksOlderPrograms: false,
    sql: `
      create schema node_health;
      create table node_health.watchers (worker text primary key, until timestamptz not null);
      create table node_health.leases (cluster_id text primary key, worker text not null, until timestamptz not null);
      create table node_health.readings (
        node_id text primary key,
        cluster_id text not null,
        condition text not null,
        evidence text not null,
        since timestamptz not null,
        announced text not null
      );
      create index readings_of_cluster on node_health.readings (cluster_id);`,
  },
  // The size of each node's log.
  {
    breaksOlderPrograms: false,
    sql: `
      alter table node_health.readings add column log_bytes bigint`,
  },
  // These tables once had no version, so each may exist already, in any of its earlier forms.
  // Names of tokens were not always unique: of several tokens with one name, all but the oldest get their id appended.
  {
    breaksOlderPrograms: false,
    sql: `
      create schema if not exists access;
      create table if not exists access.api_tokens (
        id text primary key,
        actor text not null check (actor <> ''),
        hash bytea not null check (octet_length(hash) = 32),
        permissions text[],
        created_at timestamptz not null default now(),
        expires_at timestamptz,
        revoked_at timestamptz
      );
      -- Even an ALTER that changes nothing would wait for a backup of the control plane, and block all readers meanwhile.
      do $$ begin
        if not exists (select from pg_attribute where attrelid = 'access.api_tokens'::regclass and attname = 'repeat_salt') then
          alter table access.api_tokens
            add column if not exists created_by text,
            add column if not exists content_hash text,
            add column if not exists repeat_salt bytea;
        end if;
      end $$;
      update access.api_tokens newer set actor = actor || '-' || id
        where exists (select 1 from access.api_tokens older where older.actor = newer.actor and (older.created_at, older.id) < (newer.created_at, newer.id));
      create unique index if not exists api_tokens_actor on access.api_tokens (actor);

      create schema if not exists secrets;
      create table if not exists secrets.secrets (
        reference text primary key, key_id text not null, version int not null, wrapped_key bytea not null, ciphertext bytea not null,
        created_at timestamptz not null default now());
      -- Even an ALTER that changes nothing would wait for a backup of the control plane, and block all readers meanwhile.
      do $$ begin
        if not exists (select from pg_attribute where attrelid = 'secrets.secrets'::regclass and attname = 'next_ciphertext') then
          alter table secrets.secrets add column if not exists next_wrapped_key bytea, add column if not exists next_ciphertext bytea;
        end if;
      end $$;
      create table if not exists secrets.payload_keys (ordinal bigint generated always as identity primary key, id text not null unique, at timestamptz not null default now());

      create schema if not exists backups;
      create table if not exists backups.readings (cluster_id text primary key, reading jsonb not null);

      create schema if not exists dispatcher;
      create table if not exists dispatcher.checkpoint (
        id smallint primary key check (id = 1),
        position text not null
      );
      create table if not exists dispatcher.dispatched_operations (
        operation_id text primary key,
        cluster_id text not null,
        accepted_at text not null,
        state text not null check (state in ('accepted', 'started'))
      );

      create schema if not exists notifications;
      create table if not exists notifications.checkpoints (channel text primary key, position text not null);`,
  },
  // Which build each worker runs: see services/worker/src/main/operations/versions.ts.
  {
    breaksOlderPrograms: false,
    sql: 'create table dispatcher.workers (worker text primary key, build_id text not null, until timestamptz not null)',
  },
  // Which event store belongs to this database (infra/src/storage/bound-store.ts), and the index of KurrentDB (infra/src/event-store-kurrentdb/fact-index.ts).
  {
    breaksOlderPrograms: false,
    sql: `
      create table event_store.identity (id uuid primary key);
      insert into event_store.identity values (gen_random_uuid());
      create table event_store.binding (store_id uuid, generation int not null);
      insert into event_store.binding values ((select id from event_store.identity where exists (select from event_store.events)), 0);
      create table event_store.moved_positions (position text primary key, stream text not null, version bigint not null);

      create schema kurrentdb;
      create table kurrentdb.indexes (id bigint generated always as identity primary key, store_id uuid not null unique, position text collate "C" not null);
      create table kurrentdb.facts (
        index_id bigint not null references kurrentdb.indexes on delete cascade,
        position text collate "C" not null,
        stream text collate "C" not null,
        version bigint not null,
        event_id uuid not null,
        type text not null,
        operation_id text,
        writer text,
        primary key (index_id, position)
      );
      create index facts_by_id on kurrentdb.facts (event_id);
      create index facts_by_stream on kurrentdb.facts (index_id, stream, version);
      create index stream_beginnings on kurrentdb.facts (index_id, stream) where version = 0;
      create index operation_bounds on kurrentdb.facts (operation_id) where operation_id is not null;`,
  },
  // Metrics of nodes: see infra/src/read-models/node-samples.ts.
  {
    breaksOlderPrograms: false,
    sql: `
      create table node_health.samples (
        node_id text not null,
        cluster_id text not null,
        step_seconds int not null,
        at timestamptz not null,
        cpu_percent float8, memory_used_bytes float8, memory_total_bytes float8, disk_used_bytes float8, disk_total_bytes float8,
        network_in_bytes_per_second float8, network_out_bytes_per_second float8, connections float8, connections_max float8, writes_per_second float8,
        lag_bytes float8, lag_seconds float8, lag_transactions float8,
        primary key (node_id, step_seconds, at)
      );
      create index samples_by_age on node_health.samples (step_seconds, at);`,
  },
  // Projects, members and sessions: see infra/src/access/. `person` is the same for one person in all projects.
  {
    breaksOlderPrograms: false,
    sql: `
      create table access.projects (name text primary key);
      insert into access.projects values ('default');
      create table access.members (
        id text primary key,
        project text not null references access.projects,
        kind text not null,
        name text not null,
        role text not null,
        person text,
        invited_by text references access.members,
        invitation_hash bytea unique,
        invitation_expires_at timestamptz,
        created_by text not null,
        created_at timestamptz not null default now(),
        removed_at timestamptz
      );
      create unique index members_name on access.members (project, kind, name) where removed_at is null;
      create unique index members_person on access.members (person, project) where removed_at is null;
      alter table access.api_tokens add column project text not null default 'default', add column member_id text references access.members;
      create table access.sessions (
        id text primary key,
        hash bytea,
        code_hash bytea unique,
        project text not null references access.projects,
        token_id text references access.api_tokens on delete cascade,
        person text,
        method text not null,
        address text not null default '',
        user_agent text not null default '',
        started_at timestamptz not null default now(),
        expires_at timestamptz not null,
        check ((token_id is null) <> (person is null))
      );`,
  },
  // What is seen of migrations of users' databases: see infra/src/read-models/worker-readings.ts.
  {
    breaksOlderPrograms: false,
    sql: `
      create schema live_migrations;
      create table live_migrations.readings (cluster_id text primary key, reading jsonb not null default '{}', is_observed boolean not null default false);
      create table live_migrations.messages (id bigint generated always as identity, cluster_id text not null, digest text not null, message jsonb not null, primary key (cluster_id, digest));`,
  },
  // Why a channel's messages wait.
  {
    breaksOlderPrograms: false,
    sql: 'alter table notifications.checkpoints add column problem text, add column failing_since timestamptz',
  },
  // The hash of each fact, and the signed checkpoints over them: see infra/src/audit/seal.ts.
  {
    breaksOlderPrograms: false,
    sql: `
      create schema audit;
      create table audit.links (index bigint primary key, event_id uuid not null unique, stream text collate "C" not null, version bigint not null, previous bytea, hash bytea not null);
      create index links_of_stream on audit.links (stream, version);
      create table audit.checkpoints (number bigint primary key, checkpoint jsonb not null);`,
  },
  // The terminals whose end is not recorded yet: see services/worker/src/background/nodes/node-access.ts.
  {
    breaksOlderPrograms: false,
    sql: 'create table node_health.terminals (id uuid primary key, cluster_id text not null, node_id text not null, actor text not null, until timestamptz not null)',
  },
  // When a token was last used.
  {
    breaksOlderPrograms: false,
    sql: 'alter table access.api_tokens add column last_used_at timestamptz',
  },
  // When a channel last read the facts: see services/worker/src/background/alerts/notifications.ts.
  {
    breaksOlderPrograms: false,
    sql: 'alter table notifications.checkpoints add column read_at timestamptz not null default now()',
  },
  // The parameters that wait for a restart of each node.
  {
    breaksOlderPrograms: false,
    sql: 'alter table node_health.readings add column if not exists pending_restart text[]',
  },
  // The logical replication slots of each primary.
  {
    breaksOlderPrograms: false,
    sql: 'alter table node_health.readings add column if not exists slots jsonb',
  },
  // Whether the machine of an unreachable node answers nothing at all.
  {
    breaksOlderPrograms: false,
    sql: 'alter table node_health.readings add column if not exists is_silent boolean',
  },
  // Logins of the CLI that wait for approval, and the responses to requests with an Idempotency-Key: see infra/src/access.
  {
    breaksOlderPrograms: false,
    sql: `
      create table access.device_logins (
        hash bytea primary key,
        user_code text not null unique,
        device text not null,
        address text not null,
        decision jsonb,
        started_at timestamptz not null default now(),
        expires_at timestamptz not null
      );
      create table access.responses (id bytea primary key, sealed bytea, started_at timestamptz not null default now());
      create index responses_by_age on access.responses (started_at);`,
  },
  // What the watcher knows of a node's disk.
  {
    breaksOlderPrograms: false,
    sql: 'alter table node_health.readings add column if not exists is_disk_short boolean, add column if not exists disk jsonb',
  },
  // The clouds' regions, sizes and prices: see infra/src/cloud-accounts. Not jsonb, so that a cached answer keeps the order of its members.
  {
    breaksOlderPrograms: false,
    sql: `
      create schema clouds;
      create table clouds.catalogue (
        account_id text not null,
        question text not null,
        answer json not null,
        refresh_at timestamptz not null,
        primary key (account_id, question)
      );`,
  },
  // Each machine's exact version and pending updates.
  {
    breaksOlderPrograms: false,
    sql: `
      create table node_health.updates (
        machine_id text primary key,
        cluster_id text not null,
        report jsonb not null,
        saved_at timestamptz not null default now()
      );
      create index updates_of_cluster on node_health.updates (cluster_id);`,
  },
  // What a peer says of its cluster.
  { breaksOlderPrograms: false, sql: 'alter table node_health.readings add column if not exists peer jsonb' },
  // Why the floating address or the pool does not answer, and what a failover waits for.
  { breaksOlderPrograms: false, sql: 'alter table node_health.readings add column if not exists troubles jsonb' },
  // When a secret's value was last replaced. A trigger records it, so that processes of the previous release do too.
  {
    breaksOlderPrograms: false,
    sql: `
      alter table secrets.secrets add column if not exists changed_at timestamptz;
      create or replace function secrets.note_change() returns trigger language plpgsql as $$ begin new.changed_at = now(); return new; end $$;
      drop trigger if exists changed on secrets.secrets;
      create trigger changed before update on secrets.secrets
        for each row when (new.version <> old.version) execute function secrets.note_change();`,
  },
  // Which master keys each running process has: see infra/src/secrets/key-holders.ts.
  {
    breaksOlderPrograms: false,
    sql: `
      create table if not exists secrets.key_holders (
        id uuid primary key, service text not null, host text not null, key_ids text[] not null, problem text, until timestamptz not null
      )`,
  },
  // What each running process says of its other keys, and the keys that no process may accept any more.
  {
    breaksOlderPrograms: false,
    sql: `
      alter table secrets.key_holders add column if not exists claims text[] not null default '{}';
      create table if not exists secrets.retired_keys (kind text, id text, at timestamptz not null default now(), primary key (kind, id))`,
  },
  // The latest check for trouble of each node and database.
  {
    breaksOlderPrograms: false,
    sql: `
      create table if not exists node_health.checks (
        cluster_id text, scope text, name text, checked_at timestamptz not null,
        fullest_percent float8 not null, gauges json not null, report json not null, memory json,
        primary key (cluster_id, scope, name)
      )`,
  },
  // The collected logs of nodes: see infra/src/read-models/node-logs.ts.
  {
    breaksOlderPrograms: false,
    sql: `
      create table if not exists node_health.log_sources (
        node_id text primary key, node text not null, cluster_id text not null, cluster text not null, project text not null, engine text not null,
        cursor text not null, level text not null, at timestamptz not null, last_id bigint not null, bytes bigint not null, dropped bigint not null,
        sent_id bigint not null default 0, unsent_removed bigint not null default 0, sending_until timestamptz not null default '-infinity'
      );
      create index if not exists log_sources_of_cluster on node_health.log_sources (cluster_id);
      create table if not exists node_health.log_lines (
        id bigserial, at timestamptz not null, stored_at timestamptz not null default now(), dropped bigint, bytes int not null,
        cluster_id text not null, node_id text not null, level text not null, text text not null,
        primary key (node_id, id)
      ) with (autovacuum_vacuum_scale_factor = 0.05);
      create index if not exists log_lines_by_time on node_health.log_lines (cluster_id, at, id)`,
  },
  // Disk I/O of nodes, and the history of load: see infra/src/read-models/load-history.ts.
  {
    breaksOlderPrograms: false,
    sql: `
      alter table node_health.samples
        add column if not exists disk_read_bytes_per_second float8, add column if not exists disk_write_bytes_per_second float8,
        add column if not exists disk_operations_per_second float8, add column if not exists disk_busy_percent float8;
      create table if not exists node_health.load_steps (
        cluster_id text not null, kind text not null, node_id text not null, step_seconds int not null, at timestamptz not null,
        seconds float8 not null, ids bigint[] not null, amounts float8[] not null, notes text[] not null,
        primary key (cluster_id, kind, node_id, step_seconds, at)
      );
      create index if not exists load_steps_by_age on node_health.load_steps (step_seconds, at);
      create table if not exists node_health.load_subjects (
        cluster_id text not null, kind text not null, id bigint not null, alias text not null default left(md5(random()::text), 12),
        subject jsonb not null, weight float8 not null, seen_at timestamptz not null,
        primary key (cluster_id, kind, id)
      )`,
  },
];
