import { Option, type Command } from 'commander';
import type { components } from '@holdfast/client';
import { numberOf, textIn } from '../client/arguments.js';
import { HoldfastApi } from '../client/holdfast-api.js';
import type { CliContext } from '../context.js';
import { addLeaf, reasonOption, type Leaf, type Running } from '../leaf.js';
import { escapeLine, escapeLines, millisecondsOf, showDuration, showTime } from '../output/format.js';
import { CliFailure, EXIT } from '../problem.js';

type Schemas = components['schemas'];
type Alert = Schemas['Alert'];
type Because = { reason?: string };

/** A mail server may take this long over a message. */
const TEST_MS = 75_000;

const because = ({ reason }: Because): Because => (reason === undefined ? {} : { reason });
const measureOf = ({ measure }: Alert): string | undefined => measure && `${measure.value} ${measure.unit} (limit ${measure.limit})`;

const listAlerts: Leaf<{ state?: Alert['state']; cluster?: string; cursor?: string }> = {
  usage: 'list',
  summary: 'List the open alerts, newest first',
  examples: ['./holdfast alerts list', './holdfast alerts list --state resolved --cluster shop'],
  options: [
    new Option('--state <state>', 'only those in this state').choices(['firing', 'acknowledged', 'muted', 'resolved']),
    new Option('--cluster <cluster>', 'only those of this cluster'),
    new Option('--cursor <cursor>', 'continue an earlier list'),
  ],
  run: async (context, _args, { state = 'open' as const, cluster, cursor }) => {
    const api = new HoldfastApi(context);
    const page = await api.GET('/v1/alerts', { params: { query: { state, ...(cluster === undefined ? {} : { cluster }), ...(cursor === undefined ? {} : { cursor }) } } });
    context.rows(
      page.items,
      [
        { header: 'id', cell: (row) => row.id },
        { header: 'state', cell: (row) => row.state, paint: (text, row) => context.paint(row.state === 'firing' ? 'red' : 'dim', text) },
        { header: 'cluster', cell: (row) => row.cluster.name },
        { header: 'since', cell: (row) => showTime(row.since, context.atTerminal) },
        { header: 'what', cell: (row) => row.title },
        { header: 'value', cell: measureOf },
      ],
      page,
      `No alerts are ${state}${cluster === undefined ? '' : ` for ${escapeLine(cluster)}`}.`,
    );
  },
};

const printAlert = (context: CliContext, alert: Alert): void => {
  const { cluster, title, state, acknowledgedBy, mutedUntil, resolved } = alert;
  const time = (at: string): string => showTime(at, context.atTerminal);
  const lines = {
    State: `${state} (${alert.severity}, rule ${alert.rule})`,
    Since: time(alert.since),
    Value: measureOf(alert),
    Evidence: alert.evidence,
    'Acknowledged by': acknowledgedBy,
    ...(resolved === undefined
      ? { 'Muted until': mutedUntil && time(mutedUntil), 'To do': alert.advice, Command: alert.command }
      : { Ended: `${time(resolved.at)}: ${resolved.because}` }),
  };
  context.document(alert);
  context.print(escapeLines(`${cluster.name}: ${title}\n${Object.entries(lines).flatMap(([name, text]) => (text === undefined ? [] : [`${name.padEnd(17)}${text}\n`])).join('')}`));
};

const EXAMPLE_ID = 'cl-3f9a1c0b64ff1d6c-1';

const showAlert: Leaf<object> = {
  usage: 'show <alert>',
  summary: "Show an alert's start, evidence and remedy",
  examples: [`./holdfast alerts show ${EXAMPLE_ID}`, `./holdfast alerts show ${EXAMPLE_ID} --json`],
  run: async (context, [alert = '']) => {
    const api = new HoldfastApi(context);
    printAlert(context, await api.GET('/v1/alerts/{alert}', { params: { path: { alert } } }));
  },
};

const answerAlert = (verb: 'acknowledge' | 'unmute', summary: string): Leaf<Because> => ({
  usage: `${verb} <alert>`,
  summary,
  examples: [`./holdfast alerts ${verb} ${EXAMPLE_ID}`, `./holdfast alerts ${verb} ${EXAMPLE_ID} --reason "ticket 4711"`],
  options: [reasonOption()],
  run: async (context, [alert = ''], options) => {
    const api = new HoldfastApi(context);
    printAlert(context, await api.POST(`/v1/alerts/{alert}/${verb}`, { params: { path: { alert } }, body: because(options) }));
  },
});

const muteAlert: Leaf<Because & { for: number }> = {
  usage: 'mute <alert>',
  summary: 'Temporarily mute notifications of this alert in its cluster',
  examples: [`./holdfast alerts mute ${EXAMPLE_ID}`, `./holdfast alerts mute ${EXAMPLE_ID} --for 8h --reason "bulk import"`],
  options: [new Option('--for <duration>', 'how long, such as 30m or 8h').argParser(millisecondsOf).default(3_600_000, '1h'), reasonOption()],
  run: async (context, [alert = ''], options) => {
    const api = new HoldfastApi(context);
    printAlert(context, await api.POST('/v1/alerts/{alert}/mute', { params: { path: { alert } }, body: { until: new Date(Date.now() + options.for).toISOString(), ...because(options) } }));
  },
};

const printRules = (context: CliContext, rules: readonly Schemas['AlertRule'][]): void =>
  context.rows(
    rules,
    [
      { header: 'name', cell: (row) => row.name },
      { header: 'state', cell: (row) => (row.enabled ? 'on' : 'off') },
      { header: 'limit', cell: (row) => row.unit && `${row.limit} ${row.unit}` },
      { header: 'for', cell: (row) => (row.forSeconds === 0 ? undefined : showDuration(row.forSeconds * 1000)) },
      { header: 'what', cell: (row) => row.summary },
    ],
    { items: rules },
  );

const listRules: Leaf<object> = {
  usage: 'list',
  summary: 'List the rules as they apply in your project',
  examples: ['./holdfast alerts rules list', './holdfast alerts rules list --json'],
  run: async (context) => {
    const api = new HoldfastApi(context);
    printRules(context, (await api.GET('/v1/alert-rules')).items);
  },
};

const setRule: Leaf<Because & { limit?: number; for?: number; on?: true; off?: true; default?: true }> = {
  usage: 'set <rule>',
  summary: 'Change a rule for all clusters of your project',
  examples: ['./holdfast alerts rules set disk --limit 80 --for 5m', './holdfast alerts rules set cpu --off', './holdfast alerts rules set disk --default'],
  options: [
    new Option('--limit <number>', 'in the unit of the rule').argParser(numberOf),
    new Option('--for <duration>', 'how long the condition must last, such as 90s or 5m').argParser(millisecondsOf),
    new Option('--on', 'switch it on').conflicts('off'),
    new Option('--off', 'switch it off'),
    new Option('--default', 'restore its defaults').conflicts(['limit', 'for', 'on', 'off']),
    reasonOption(),
  ],
  run: async (context, [rule = ''], options) => {
    const api = new HoldfastApi(context);
    const { limit, for: forMs, on, off } = options;
    const body = { ...(limit !== undefined && { limit }), ...(forMs !== undefined && { forSeconds: Math.round(forMs / 1000) }), ...((on ?? off) && { enabled: on === true }), ...because(options) };
    const path = { rule };
    const call = options.default ? api.DELETE('/v1/alert-rules/{rule}', { params: { path, query: because(options) } }) : api.PUT('/v1/alert-rules/{rule}', { params: { path }, body });
    printRules(context, [await call]);
  },
};

const listChannels: Leaf<object> = {
  usage: 'list',
  summary: "List the project's notification channels and their delivery status",
  examples: ['./holdfast alerts channels list', './holdfast alerts channels list --json'],
  run: async (context) => {
    const page = await new HoldfastApi(context).GET('/v1/alert-channels');
    context.rows(
      page.items,
      [
        { header: 'name', cell: (row) => row.name },
        { header: 'kind', cell: (row) => row.kind },
        { header: 'target', cell: (row) => row.target },
        { header: 'problem', cell: ({ failing }) => failing && `since ${showTime(failing.since, context.atTerminal)}: ${failing.problem}` },
        { header: 'reports', cell: (row) => row.reports.join(',') },
      ],
      page,
      'This project has no channels. To add one: ./holdfast alerts channels add --help',
    );
  },
};

/** Secrets are read from files, since arguments can be seen in the list of processes. */
const lineIn = (file: string): string => textIn(file).trim();

const addChannel: Leaf<Because & { urlFile: string; secretFile?: string; from?: string; to?: string[]; reports?: string }> = {
  usage: 'add <name>',
  summary: 'Add a webhook (http, https) or a mail channel (smtp, smtps)',
  examples: ['./holdfast alerts channels add pager --url-file webhook-url > webhook-secret', './holdfast alerts channels add on-call --url-file smtp-url --from holdfast@example.org --to dba@example.org'],
  options: [
    new Option('--url-file <file>', 'a file with the URL of the webhook or the mail server; - for standard input').argParser(lineIn).makeOptionMandatory(),
    new Option('--secret-file <file>', 'webhook: a file with its secret, whsec_…; by default one is generated and printed').argParser(lineIn).conflicts(['from', 'to']),
    new Option('--from <address>', 'mail: the sender'),
    new Option('--to <addresses...>', 'mail: the recipients'),
    new Option('--reports <what>', 'alerts (the default), operations for the end of each one, or alerts,operations'),
    reasonOption(),
  ],
  run: async (context, [name = ''], { urlFile: url, secretFile: secret, from, to, reports, reason }) => {
    const added = await new HoldfastApi(context).send<Schemas['AddedAlertChannel']>('POST', '/v1/alert-channels', { kind: url.startsWith('smtp') ? 'mail' : 'webhook', name, url, secret, from, to, reports, reason });
    context.document(added);
    if (added.secret !== undefined) context.print(`${added.secret}\n`);
    context.say(`${added.secret === undefined ? '' : 'Give this secret to the receiver now: it cannot be shown again. '}Next: ./holdfast alerts channels test ${added.name}`);
  },
};

const testChannel: Leaf<object> = {
  usage: 'test <channel>',
  summary: 'Send a test message; fails unless the receiver accepts it',
  examples: ['./holdfast alerts channels test pager', './holdfast alerts channels test on-call --json'],
  run: async (context, [channel = '']) => {
    const api = new HoldfastApi(context, TEST_MS);
    const result = await api.POST('/v1/alert-channels/{channel}/test', { params: { path: { channel } } });
    if (!result.delivered) throw new CliFailure(EXIT.failed, { title: 'The test message was not delivered', code: 'not-delivered', detail: `The test message was not delivered: ${result.problem}` });
    context.document(result);
    context.print('The receiver has accepted the test message.\n');
  },
};

const removeChannel: Leaf<Because> = {
  usage: 'remove <channel>',
  summary: 'Remove a channel, its secrets and its queued messages',
  examples: ['./holdfast alerts channels remove pager', './holdfast alerts channels remove pager --reason "its secret has leaked"'],
  options: [reasonOption()],
  run: async (context, [channel = ''], options) => {
    await new HoldfastApi(context).DELETE('/v1/alert-channels/{channel}', { params: { path: { channel }, query: because(options) } });
    context.document({ removed: channel });
    context.print(`Channel ${escapeLine(channel)} was removed.\n`);
  },
};

export const addAlertCommands = (program: Command, running: Running): void => {
  const group = (parent: Command, name: string, summary: string, leaves: readonly Leaf<never>[]): Command => {
    const noun = parent.command(name).summary(summary).description(`${summary}.`);
    for (const leaf of leaves) addLeaf(noun, running, leaf);
    return noun;
  };
  const answers = [answerAlert('acknowledge', 'Acknowledge an alert'), muteAlert, answerAlert('unmute', 'Unmute an alert')];
  const alerts = group(program, 'alerts', 'Alerts, their rules and their channels', [listAlerts, showAlert, ...answers]);
  group(alerts, 'rules', 'When alerts fire', [listRules, setRule]);
  group(alerts, 'channels', 'Where alerts are sent', [listChannels, addChannel, testChannel, removeChannel]);
};
