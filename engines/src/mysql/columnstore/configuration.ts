import type { EngineCredentials, EngineNode, ServerParameters } from '@holdfast/domain';
import { readIfThere } from '@holdfast/infra/machine-files';
import { checkedParameters } from '../../kit/checked-parameters.js';
import { CERTIFICATE_FILES } from '../../kit/connection-checks.js';
import { pathOn, pathsOf } from '../layout.js';
import { MARIADB } from '../mariadb.dialect.js';
import { includeParameters, lines, renderServer } from '../server.js';
import { COLUMNSTORE_PARAMETERS, COLUMNSTORE_TUNING, START_SETTINGS } from '../spec/columnstore-parameters.js';
import { joinLogin, renderStartStatements } from './accounts.js';
import { renderEngineConfig } from './engine-config.js';
import { LAYOUT, SERVICE } from './layout.js';

type Values = Readonly<Record<string, string>>;

export const certificateFilesOf = (node: EngineNode): { identity: string; authority: string } => ({
  identity: pathOn(node, `${LAYOUT.tls}/${CERTIFICATE_FILES.identity}`),
  authority: pathOn(node, `${LAYOUT.tls}/${CERTIFICATE_FILES.authority}`),
});

/** Checks all parameters, and splits them by when the servers read them. */
export const splitParameters = (node: EngineNode, parameters: ServerParameters): { atStart: ServerParameters; atOnce: ServerParameters } => {
  const checked = Object.entries(checkedParameters(COLUMNSTORE_PARAMETERS, node, parameters));
  const those = (isAtStart: boolean): ServerParameters => Object.fromEntries(checked.filter(([name]) => name in START_SETTINGS === isAtStart));
  return { atStart: those(true), atOnce: those(false) };
};

/**
 * Writes the files that the servers read at their next start.
 * @param atStart all of `START_SETTINGS` that users have set
 * @param sandbox the root of a second server, which runs no events
 */
export const writeConfiguration = async (node: EngineNode, credentials: EngineCredentials, atStart: ServerParameters, sandbox?: string): Promise<void> => {
  const set = Object.fromEntries(Object.entries(atStart).filter((entry): entry is [string, string] => entry[1] !== null));
  const settings: Values = { allow_disk_based_aggregation: 'OFF', allow_disk_based_join: 'OFF', ...COLUMNSTORE_TUNING.settingsFor(node, 'peers'), ...set };
  const inRoot = (path: string): string => pathOn(node, sandbox === undefined ? path : `${sandbox}/${path}`);
  const encrypts = sandbox === undefined && node.authority !== undefined;
  const paths = { ...pathsOf(node), ...certificateFilesOf(node), data: inRoot(LAYOUT.mariadb), temporary: inRoot(`${LAYOUT.run}/tmp`) };
  const source = { ...node, address: node.machine.addresses.bind, paths, encrypts };
  const own = lines([
    ['init_file', inRoot(LAYOUT.accounts)],
    ['plugin_load_add', 'ha_columnstore.so'],
    ['innodb_buffer_pool_size', settings['innodb_buffer_pool_size'] ?? ''],
    ['extra_max_connections', '10'],
    ['require_secure_transport', encrypts ? 'ON' : 'OFF'],
    ['event_scheduler', sandbox === undefined ? 'ON' : 'OFF'],
  ]);
  const files = {
    [LAYOUT.parameters]: JSON.stringify(set),
    [LAYOUT.settings]: JSON.stringify(settings),
    [LAYOUT.accounts]: renderStartStatements(credentials),
    [LAYOUT.config]: `${renderServer(MARIADB, source)}${own}${sandbox === undefined ? includeParameters(source) : ''}`,
    [LAYOUT.engineConfig]: renderEngineConfig({ settings, temporary: paths.temporary, join: joinLogin(credentials), tls: encrypts ? paths : undefined }),
  };
  await Promise.all(Object.entries(files).map(([path, text]) => node.machine.writeFile(inRoot(path), text, { mode: 0o600 })));
};

const valuesIn = async ({ machine }: EngineNode, path: string): Promise<Values> => JSON.parse((await readIfThere(machine, path)) ?? '{}') as Values;

/** Returns the settings that the running servers do not have yet. */
export const changeConfiguration = async (node: EngineNode, credentials: EngineCredentials, atStart: ServerParameters = {}): Promise<string[]> => {
  await writeConfiguration(node, credentials, { ...(await valuesIn(node, LAYOUT.parameters)), ...atStart });
  if ((await node.machine.serviceStatus(SERVICE)).state !== 'running') return [];
  const [wanted, running] = await Promise.all([valuesIn(node, LAYOUT.settings), valuesIn(node, `${LAYOUT.run}/${LAYOUT.settings}`)]);
  return Object.keys(running).filter((name) => wanted[name] !== running[name]);
};
