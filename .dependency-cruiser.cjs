// Who may import what: the folders of docs/contributing/code-map.md as rules. Type-only imports count as well (tsPreCompilationDeps).
// test/import-rules.test.ts shows each rule failing on a toy tree, so a rule that stops biting is noticed.

const TEST_FILE = '\\.(test|test-support)\\.ts$';
/** Everything that is not a file of this repository: npm packages and Node builtins. */
const OUTSIDE = '^(?!(domain|workflows|activities|infra|engines|client|services|test)/)';
/** An adapter is a folder of infra/src, or of a family: providers/local. Used with $1 on the other side. */
const ADAPTER = '^infra/src/((?:providers|endpoints|backups)/[^/]+|[^/]+)/';
const CLOUD_DRIVER = '^infra/src/(providers/(?:hetzner|digitalocean|aws))/';
/** What adapters share. */
const SHARED_INFRA = ['waiting', 'scripts', 'machine-files', 'node-jobs', 'event-store-support', 'toolchain', 'configuration', 'digest', 'migrations', 'networks', 'processes', 'read-models', 'providers/debian'];

/** What describes the engines, as opposed to what drives them. It runs inside workflows. */
const SPECS = '^engines/src/(specs\\.ts|ports\\.ts|packages\\.ts|planned/|[^/]+/(spec\\.ts|spec/|packages\\.ts))';

const npm = (...names) => `(^|/)node_modules/(${names.map((name) => name.replace('/', '\\/')).join('|')})(/|$)`;

/** @type {import('dependency-cruiser').IConfiguration} */
module.exports = {
  forbidden: [
    {
      name: 'domain-knows-no-layer',
      comment: 'domain imports only itself; what it needs from outside comes in through a port or an argument.',
      severity: 'error',
      from: { path: '^domain/' },
      to: { path: '^(workflows|activities|infra|services|test)/' },
    },
    {
      name: 'engines-come-as-arguments',
      comment: 'Rules and adapters get the description of an engine as an argument. Their tests may use the real ones.',
      severity: 'error',
      from: { path: '^(domain|infra)/', pathNot: TEST_FILE },
      to: { path: '^engines/' },
    },
    {
      name: 'specs-are-pure',
      comment: 'The description of an engine imports only domain and other descriptions.',
      severity: 'error',
      from: { path: SPECS, pathNot: TEST_FILE },
      to: { pathNot: ['^domain/', SPECS] },
    },
    {
      name: 'core-knows-only-specs',
      comment: 'Workflows and activities ask the description of an engine, and reach its driver through a port.',
      severity: 'error',
      from: { path: '^(workflows|activities)/' },
      to: { path: '^engines/', pathNot: '^engines/src/specs\\.ts$' },
    },
    {
      name: 'engines-know-only-domain',
      comment: 'An engine implements ports of domain, with a few helpers of infra, and knows nobody who uses it.',
      severity: 'error',
      from: { path: '^engines/' },
      to: { path: '^(workflows|activities|infra|services|test)/', pathNot: '^infra/src/(toolchain|networks|waiting|scripts|machine-files|node-jobs|certificates|digest)/' },
    },
    {
      name: 'engines-apart',
      comment: 'Families of engines share only the kit.',
      severity: 'error',
      from: { path: '^engines/src/([^/]+)/', pathNot: TEST_FILE },
      to: { path: '^engines/src/', pathNot: '^engines/src/($1|kit)/' },
    },
    {
      name: 'domain-is-pure',
      comment: 'domain has no npm package and no Node builtin: it runs inside workflows, where both are forbidden.',
      severity: 'error',
      from: { path: '^domain/src/', pathNot: TEST_FILE },
      to: { path: OUTSIDE },
    },
    {
      name: 'workflows-know-only-domain',
      comment: 'A workflow reaches the world through the interfaces in its contracts, not even by the type of an implementation.',
      severity: 'error',
      from: { path: '^workflows/' },
      to: { path: '^(activities|infra|services|test)/' },
    },
    {
      name: 'workflows-use-only-temporal',
      comment: 'Anything else could break determinism.',
      severity: 'error',
      from: { path: '^workflows/src/', pathNot: TEST_FILE },
      to: { path: OUTSIDE, pathNot: npm('@temporalio/workflow', '@temporalio/common') },
    },
    {
      name: 'activities-know-no-adapter',
      comment: 'Activities get ports in their constructor; services/worker/src/wiring.ts is where they meet adapters.',
      severity: 'error',
      from: { path: '^activities/' },
      to: { path: '^(infra|services|test)/' },
    },
    {
      name: 'activities-use-only-temporal',
      comment: 'A client library belongs behind a port, in infra.',
      severity: 'error',
      from: { path: '^activities/src/', pathNot: TEST_FILE },
      to: { path: OUTSIDE, pathNot: [npm('@temporalio/activity', '@temporalio/common', 'p-limit'), '^(node:)?(crypto|timers/promises)$'] },
    },
    {
      name: 'activities-apart',
      comment: 'What two activity files share belongs in activities/src/lib.',
      severity: 'error',
      from: { path: '^activities/src/', pathNot: ['^activities/src/index\\.ts$', TEST_FILE] },
      to: { path: '\\.activities\\.ts$' },
    },
    {
      name: 'workflows-only-through-contracts',
      comment: 'Outsiders see what goes into and comes out of a workflow and what operations there are, never what runs them.',
      severity: 'error',
      from: { path: '^(activities|services)/' },
      to: { path: '^workflows/', pathNot: '^workflows/src/(contracts|operations/index\\.ts)' },
    },
    {
      name: 'operations-know-no-temporal',
      comment: 'The API and the command line read the same files as the workflow: an operation imports domain, what declares and reads it, and nothing that runs it.',
      severity: 'error',
      from: { path: '^workflows/src/operations/', pathNot: TEST_FILE },
      to: { pathNot: '^(domain/|engines/src/specs\\.ts|workflows/src/(operations/|contracts/(?!operation-start|index)|lib/(cloud-pace|operation|plan-costs|plan-operation|plan-review|node-names|run-rules|runbook|slot-warnings|step-entries|step-rules|timeouts)\\.ts))' },
    },
    {
      name: 'infra-knows-only-domain',
      comment: 'An adapter implements a port of domain and knows nobody who uses it.',
      severity: 'error',
      from: { path: '^infra/' },
      to: { path: '^(workflows|activities|services|test)/' },
    },
    {
      name: 'adapters-apart',
      comment: 'Adapters do not know each other, so that each can be exchanged; they share only the folders of SHARED_INFRA. `storage` chooses between the event stores, `cloud-accounts` between the clouds.',
      severity: 'error',
      from: { path: ADAPTER, pathNot: ['^infra/src/(storage/|cloud-accounts/index\\.ts|providers/cloud/)', CLOUD_DRIVER] },
      to: { path: '^infra/src/', pathNot: [`^infra/src/$1/`, `^infra/src/(${SHARED_INFRA.join('|')})/`] },
    },
    {
      name: 'cloud-drivers-apart',
      comment: 'A cloud’s driver shares only the sending of requests.',
      severity: 'error',
      from: { path: CLOUD_DRIVER },
      to: { path: '^infra/src/', pathNot: ['^infra/src/$1/', '^infra/src/providers/cloud/(abandoning|cloud-access|reading|request-budget|rest-client)\\.ts'] },
    },
    {
      name: 'cloud-provider-knows-no-driver',
      comment: 'It reaches its machines as hosts over SSH, and gets its driver through a port.',
      severity: 'error',
      from: { path: '^infra/src/providers/cloud/' },
      to: { path: '^infra/src/', pathNot: [`^infra/src/(providers/cloud|providers/ssh|hosts|${SHARED_INFRA.join('|')})/`, '^infra/src/providers/(incomplete-list|cluster-epoch)'] },
    },
    {
      name: 'services-apart',
      comment: 'Services are processes of their own: they meet in facts, over HTTP and in Temporal.',
      severity: 'error',
      from: { path: '^services/([^/]+)/' },
      to: { path: '^services/', pathNot: '^services/$1/' },
    },
    {
      name: 'dashboard-knows-only-the-api',
      comment: 'The dashboard has the client library and the grammar of input, and nothing else of ours.',
      severity: 'error',
      from: { path: '^services/dashboard/' },
      to: { path: '^(domain|workflows|activities|infra|engines)/', pathNot: '^domain/src/grammar/' },
    },
    {
      name: 'client-stands-alone',
      comment: 'The client library runs in browsers and in other people’s programs: it has no Node builtin, and nothing else of ours.',
      severity: 'error',
      from: { path: '^client/src/', pathNot: TEST_FILE },
      to: { pathNot: ['^client/src/', npm('eventsource-parser')] },
    },
    {
      name: 'client-is-for-callers',
      comment: 'Only callers of the API use the client library.',
      severity: 'error',
      from: { path: '^(domain|workflows|activities|infra|engines)/' },
      to: { path: '^client/' },
    },
    {
      name: 'nobody-imports-tests',
      comment: 'Production code must not lean on test code.',
      severity: 'error',
      from: { path: '^(domain|workflows|activities|infra|engines|client|services)/', pathNot: TEST_FILE },
      to: { path: ['^test/', TEST_FILE] },
    },
    { name: 'no-cycles', comment: 'A cycle has no beginning to read from.', severity: 'error', from: {}, to: { circular: true } },
    {
      name: 'resolvable',
      comment: 'An import that leads nowhere fails only at run time, and escapes the rules above.',
      severity: 'error',
      from: {},
      to: { couldNotResolve: true },
    },
  ],
  options: {
    doNotFollow: { path: 'node_modules' },
    exclude: { path: '(^|/)(dist|coverage|tmp)/' },
    tsPreCompilationDeps: true,
    enhancedResolveOptions: {
      exportsFields: ['exports'],
      conditionNames: ['holdfast-source', 'import', 'node', 'default', 'types'],
      extensions: ['.ts', '.mts', '.tsx', '.js', '.mjs', '.cjs', '.json'],
    },
  },
};
