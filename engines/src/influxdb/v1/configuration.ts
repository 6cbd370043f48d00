import { CERTIFICATE_FILES } from '../../kit/connection-checks.js';
import type { Edition } from '../edition.js';
import { LAYOUT } from '../layout.js';
import { OPEN_SETTINGS } from '../spec/parameters.js';
import { bindAddressOf, linesOf, type Section } from '../toml.js';

type Sections = Readonly<Record<string, Section>>;

/** The backup port asks for no password, and cannot be switched off. Linux lets a server listen on loopback's broadcast address, but lets nobody connect. */
const UNREACHABLE = '127.255.255.255:0';
const OFF: Section = { enabled: false };

const commonTo = (folder: string): Sections => ({
  // Debian's build has the first name, and the makers' the second.
  '': { 'reporting-enabled': false, 'reporting-disabled': true, 'bind-address': UNREACHABLE },
  meta: { dir: folder },
  // Backups leave out the index, which the server rebuilds only for this kind.
  data: { dir: `${folder}/data`, 'wal-dir': `${folder}/wal`, 'index-version': 'inmem', 'query-log-enabled': false },
  monitor: { 'store-enabled': false },
  http: { 'log-enabled': false, 'pprof-enabled': false },
  logging: { format: 'logfmt', 'suppress-logo': true },
});

/** Later layers take precedence. */
const render = (...layers: readonly Sections[]): string => {
  const merged: Record<string, Section> = {};
  for (const [name, section] of layers.flatMap((layer) => Object.entries(layer))) merged[name] = { ...merged[name], ...section };
  return Object.entries(merged)
    .map(([name, section]) => `${name === '' ? '# Written by Holdfast.' : `[${name}]`}\n${linesOf(section)}`)
    .join('\n');
};

export const configuration: Edition['configuration'] = (node, values) => {
  const http = {
    'bind-address': bindAddressOf(node),
    'auth-enabled': true,
    'https-enabled': node.authority !== undefined,
    'https-certificate': CERTIFICATE_FILES.identity,
  };
  const set = Object.entries(OPEN_SETTINGS).map(([section, rules]) => ({
    [section]: Object.fromEntries(Object.entries(values).filter(([name]) => name in rules)),
  }));
  return render(commonTo(`${node.machine.dataDirectory}/${LAYOUT.data}`), { http, tls: { 'min-version': 'tls1.2' } }, ...set);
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
