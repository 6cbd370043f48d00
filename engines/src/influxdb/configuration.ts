import type { EngineNode, ServerParameters } from '@holdfast/domain';
import { readIfThere } from '@holdfast/infra/machine-files';
import { CERTIFICATE_FILES } from '../kit/connection-checks.js';
import { ParameterRefused } from '../kit/node-errors.js';
import { LAYOUT, SERVICE } from './layout.js';
import { OPEN_SETTINGS, PARAMETERS, TUNING } from './spec/parameters.js';

type Section = Readonly<Record<string, string | boolean>>;
type Sections = Readonly<Record<string, Section>>;

/** The backup port asks for no password, and cannot be switched off. Linux lets a server listen on loopback's broadcast address, but lets nobody connect. */
const UNREACHABLE = '127.255.255.255:0';
const OFF: Section = { enabled: false };

const commonTo = (folder: string): Sections => ({
  // Debian's build has the first name, and the makers' the second.
  '': { 'reporting-enabled': false, 'reporting-disabled': true, 'bind-address': UNREACHABLE },
  meta: { dir: folder },
  // Backups leave out the index, which the server rebuilds only for this kind.
  data: { dir: `${folder}/shards`, 'wal-dir': `${folder}/wal`, 'index-version': 'inmem', 'query-log-enabled': false },
  monitor: { 'store-enabled': false },
  http: { 'log-enabled': false, 'pprof-enabled': false },
  logging: { format: 'logfmt', 'suppress-logo': true },
});

const lineOf = ([name, value]: [string, string | boolean]): string =>
  `${name} = ${/^(?:\d+|true|false)$/.test(String(value)) ? value : JSON.stringify(value)}\n`;

/** Later layers take precedence. */
const render = (...layers: readonly Sections[]): string => {
  const merged: Record<string, Section> = {};
  for (const [name, section] of layers.flatMap((layer) => Object.entries(layer))) merged[name] = { ...merged[name], ...section };
  return Object.entries(merged)
    .map(([name, section]) => `${name === '' ? '# Written by Holdfast.' : `[${name}]`}\n${Object.entries(section).map(lineOf).join('')}`)
    .join('\n');
};

const layerOf = (node: EngineNode, name: string, text: string | null): Sections => {
  const rule = PARAMETERS.ruleOf(name, node.engineVersion);
  if (typeof rule === 'string') throw new ParameterRefused(node.name, rule);
  if (text === null) return {};
  const read = rule(text);
  if ('expected' in read) throw new ParameterRefused(node.name, `${name} cannot be ${JSON.stringify(text)}: it must be ${read.expected}.`);
  return Object.fromEntries(Object.entries(OPEN_SETTINGS).flatMap(([section, rules]) => (name in rules ? [[section, { [name]: read.value }]] : [])));
};

/** @param parameters all that users have set */
export const writeConfiguration = async (node: EngineNode, parameters: ServerParameters): Promise<void> => {
  const { machine, port, authority } = node;
  const { bind } = machine.addresses;
  const http = {
    'bind-address': `${bind.includes(':') ? `[${bind}]` : bind}:${port}`,
    'auth-enabled': true,
    'https-enabled': authority !== undefined,
    'https-certificate': CERTIFICATE_FILES.identity,
  };
  const values = [...Object.entries(TUNING.settingsFor(node, 'peers')), ...Object.entries(parameters)].map(([name, value]) => layerOf(node, name, value));
  const config = render(commonTo(`${machine.dataDirectory}/${LAYOUT.data}`), { http, tls: { 'min-version': 'tls1.2' } }, ...values);
  await Promise.all([machine.writeFile(LAYOUT.parameters, JSON.stringify(parameters)), machine.writeFile(LAYOUT.config, config)]);
};

/** Returns the parameters that the running server does not have yet. */
export const changeConfiguration = async (node: EngineNode, changes: ServerParameters = {}): Promise<string[]> => {
  const { machine } = node;
  const stored = JSON.parse((await readIfThere(machine, LAYOUT.parameters)) ?? '{}') as ServerParameters;
  await writeConfiguration(node, { ...stored, ...changes });
  if ((await machine.serviceStatus(SERVICE)).state !== 'running') return [];
  const [wanted, running] = await Promise.all([machine.readFile(LAYOUT.config), readIfThere(machine, LAYOUT.runningConfig)]);
  const lineIn = (config: string, name: string): string | undefined => config.split('\n').find((line) => line.startsWith(`${name} = `));
  return Object.values(OPEN_SETTINGS).flatMap((rules) => Object.keys(rules).filter((name) => lineIn(wanted, name) !== lineIn(running ?? wanted, name)));
};

/** A server that is reached only by a socket, and that neither deletes, computes nor forwards points. */
export const sandboxConfiguration = (folder: string, socket: string): string =>
  render(commonTo(folder), {
    data: { 'max-series-per-database': '0', 'max-values-per-tag': '0', 'max-concurrent-compactions': '1' },
    http: { 'bind-address': UNREACHABLE, 'unix-socket-enabled': true, 'bind-socket': socket },
    retention: OFF,
    subscriber: OFF,
    continuous_queries: OFF,
    'shard-precreation': OFF,
  });
