// The headings of the help and the order of the commands under them: daily commands first.
import type { Command } from 'commander';

type Sections = Readonly<Record<string, string>>;

/** The first page of the help. It has summaries of its own, so that it loads no command: some load the drivers of servers and native modules. */
const OVERVIEW: Readonly<Record<string, Readonly<Record<string, string>>>> = {
  'Daily commands': {
    clusters: 'Deploy, inspect, configure and delete clusters',
    apply: 'Create and change clusters so that they match a file',
    nodes: "Add, promote, drain and remove a cluster's nodes",
    backups: 'Back up and restore clusters',
    rows: 'Give back deleted rows and dropped tables',
    drills: 'Prove a switchover, failover or restore, and report',
    databases: 'Create, list and drop databases',
    users: 'Manage database users and their passwords',
    schema: 'Rehearse a SQL file on a copy, then apply it',
    queries: 'See, cancel and run SQL queries',
    psql: "Open the engine's client: psql, mysql or valkey-cli",
    dump: 'Write an SQL dump to standard output',
    operations: 'Follow operations, and resolve stuck ones',
    alerts: 'See alerts, and set their rules and channels',
    'what-if': 'Foresee what the loss of a server or zone would mean',
  },
  'Getting started': {
    demo: 'Run a 3-node PostgreSQL cluster and a switchover',
    login: 'Log in to a server',
    logout: 'Log out of a server',
    whoami: 'Show the server, identity and role in use',
    context: 'Switch between the servers that you have logged in to',
    catalogue: 'List engines, machine sizes, providers and regions',
    completion: 'Print the completion script for bash, zsh or fish',
  },
  'Security and access': {
    credentials: "Show and rotate a cluster's passwords",
    access: "Manage a cluster's IP allowlist",
    proposals: 'Approve or reject proposed operations',
    audit: 'Search, export and verify the audit log',
    projects: 'Create and list projects',
    members: 'Invite people and manage their roles',
    'service-accounts': 'Manage accounts for programs',
    tokens: 'Create, rotate and revoke API tokens',
    mcp: 'Let an AI agent read and propose, over MCP',
    sessions: 'List and end browser sessions',
  },
  'Migrations and infrastructure': {
    migrations: 'Migrate an external database into a cluster',
    standbys: 'Keep a copy of a cluster at another site, and switch to it',
    costs: 'Show cloud costs, and set a monthly limit',
    accounts: 'Add cloud accounts, and see what they hold',
    hosts: 'Register and check your own servers',
    machines: 'Keep or release orphaned machines',
    selftest: 'Test a provider with a temporary cluster',
    images: 'Build and list the Docker images for nodes',
  },
  'Running Holdfast on this computer': {
    up: 'Start Holdfast, installing what is missing',
    down: 'Stop Holdfast; clusters keep running',
    status: "Show the state of Holdfast's services",
    logs: "Show the logs of Holdfast's services",
    doctor: 'Check the installation and suggest fixes',
    install: 'Install missing programs without starting anything',
    service: 'Run Holdfast as a systemd service',
    'control-plane': 'Run Holdfast on three servers, and back up its own state',
    secrets: "List all secrets, and replace Holdfast's own keys",
    recover: 'Restore Holdfast from a backup of its state',
    reset: 'Delete all state, including clusters and their data',
  },
  'Advanced commands': {
    facts: 'Show the raw events of a stream',
    'event-store': 'Move the events to another event store',
    projections: 'Rebuild the read models from the events',
  },
};

const TOP: Sections = Object.fromEntries(Object.entries(OVERVIEW).map(([heading, commands]) => [heading, Object.keys(commands).join(' ')]));
const SUMMARIES = new Map(Object.values(OVERVIEW).flatMap((commands) => Object.entries(commands)));

export const isInOverview = (word: string): boolean => SUMMARIES.has(word);

/** Adds commands that can be listed and suggested, but not run. */
export const addOverview = (program: Command, words: readonly string[]): void => {
  for (const word of words.filter(isInOverview)) program.command(word).summary(SUMMARIES.get(word) ?? '');
};

/** Groups with many verbs. */
const NOUNS: Readonly<Record<string, Sections>> = {
  clusters: {
    'Daily commands': 'list show findings logs deploy connect parameters configure stop start clone delete undelete release',
    Availability: 'fail-over failover-report repair resync reboot set-replication maintenance auto-failover auto-replace max-lag',
    Connections:
      'enable-pool disable-pool move-endpoint replace-endpoint names renew-certificates rotate-ca retire-ca rotate-passwords rotate-keys enable-acme disable-acme',
    Files: 'export schema',
    Versions: 'update upgrade rehearsal',
    Settings: 'label protect window delete-after support resize auto-grow tuning retune extensions cdc',
  },
  backups: {
    'Daily commands': 'create list show restore verify download delete',
    'Other ways to restore': 'in-place accept revert inspect end-inspection import recovery-file',
    Retention: 'retention hold release-hold',
    'Repositories and schedules': 'configure schedule configure-second stop-second defaults set-default unset-default use-default forget rotate-key',
  },
};

const OTHERS = 'Other commands';

/** Sorts the commands into their sections. One that no section names comes last. */
export const arrangeHelp = (program: Command): void => {
  arrange(program, TOP);
  program.configureHelp({ subcommandTerm: (command) => command.name() });
  for (const noun of program.commands) {
    const summary = SUMMARIES.get(noun.name());
    if (summary !== undefined && noun.commands.length > 0 && noun.options.length === 0) noun.summary(summary).description(`${summary}.`);
    const sections = NOUNS[noun.name()];
    if (sections !== undefined) arrange(noun, sections);
    shortenTerms(noun);
  }
};

const arrange = (parent: Command, sections: Sections): void => {
  const places = Object.entries(sections).flatMap(([heading, names]) => names.split(' ').map((name) => ({ heading, name })));
  const placeOf = (command: Command): number => {
    const index = places.findIndex(({ name }) => name === command.name());
    return index < 0 ? places.length : index;
  };
  for (const command of parent.commands) command.helpGroup(`${places[placeOf(command)]?.heading ?? OTHERS}:`);
  // Commander orders both the headings and the commands by this list.
  (parent.commands as Command[]).sort((one, other) => placeOf(one) - placeOf(other));
  if (parent.parent !== null) parent.commandsGroup(`${OTHERS}:`).helpCommand(true);
};

/** Lists verbs with their aliases and without their arguments, which leaves room for the summaries. */
const shortenTerms = (noun: Command): void => {
  noun.configureHelp({ subcommandTerm: (verb) => [verb.name(), ...verb.aliases()].join(', ') });
  for (const verb of noun.commands) shortenTerms(verb);
};
