import { CERTIFICATE_FILES } from '../../kit/connection-checks.js';
import type { Edition } from '../edition.js';
import { LAYOUT } from '../layout.js';
import { serverNameOf } from '../spec/parameters.js';
import { bindAddressOf, linesOf, type Section } from '../toml.js';

const commonTo = (folder: string): Section => ({
  'reporting-disabled': true,
  'pprof-disabled': true,
  // Otherwise queries and templates could read the node's files, and call private addresses.
  'hardening-enabled': true,
  'engine-path': folder,
  'bolt-path': `${folder}/meta.db`,
  'sqlite-path': `${folder}/meta.sqlite`,
});

export const configuration: Edition['configuration'] = (node, values) =>
  linesOf({
    ...commonTo(`${node.machine.dataDirectory}/${LAYOUT.data}`),
    'http-bind-address': bindAddressOf(node),
    'session-renew-disabled': true,
    ...(node.authority !== undefined && { 'tls-cert': CERTIFICATE_FILES.identity, 'tls-key': CERTIFICATE_FILES.identity }),
    ...Object.fromEntries(Object.entries(values).map(([name, value]) => [serverNameOf(name, '2'), value])),
  });

/** A server on a free port of loopback, which neither runs tasks nor deletes old points. */
export const privateConfiguration = (folder: string): string =>
  linesOf({ ...commonTo(folder), 'http-bind-address': '127.0.0.1:0', 'no-tasks': true, 'metrics-disabled': true, 'storage-retention-check-interval': '8760h' });
