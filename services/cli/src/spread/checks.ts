// Whether a server can become a member. Nothing here changes it.
import { BlockList, isIPv4 } from 'node:net';
import { GIB, judgeHost, type HostMeasures } from '@holdfast/domain';
import { MEMBER, MEMBER_PORTS } from '@holdfast/infra/member';
import { inspectHost, listenerOn, problemOf, resolveBySystem, resolveHost } from '@holdfast/infra/providers/ssh';
import type { CliContext } from '../context.js';
import { showBytes } from '../output/format.js';
import { malformed } from '../problem.js';
import { refused } from '../system/own-backup.js';
import type { Roster } from './roster.js';
import type { Server } from './server.js';
import type { Settings } from './settings.js';
import { memberCommand, type Software } from './software.js';

/** What a server that is sold with 2 GB has left beside its kernel. */
const MEMORY_BYTES_MIN = 1.75 * GIB;
/** Only on a server that the user has brought: what it had before it became a node. */
const BROUGHT_BY_USER = '/var/lib/holdfast/before';

export const REMOVE_COMMAND = `${MEMBER.programs}/member remove`;

/** Throws CliFailure unless the server can be reached, and meets what nodes need too. */
export const measure = async (server: Server): Promise<HostMeasures> => {
  const { measured } = await inspectHost(server.transport).catch((error: unknown) => {
    const problem = problemOf(error);
    throw problem === undefined ? error : refused(problem.code, problem.detail);
  });
  // Size counts only for newcomers, since the upload of an interrupted command has used some of the disk.
  refuseAny(
    server,
    judgeHost(measured, measured.marker).filter(({ code }) => code !== 'host-disk-too-small'),
  );
  return measured;
};

/** Throws CliFailure. @param architecture of the programs, as `uname -m` prints it */
export const checkNewcomer = async (context: CliContext, server: Server, measured: HostMeasures, architecture: string): Promise<void> => {
  const problems: { code: string; detail: string }[] = [...judgeHost(measured, measured.marker)];
  const { memoryBytes = 0, marker } = measured;
  if (memoryBytes < MEMORY_BYTES_MIN) {
    problems.push({ code: 'host-too-small', detail: `It has ${showBytes(memoryBytes)} of memory; a member needs 2 GB, and more beside a database.` });
  }
  const own = await architectureOf(server);
  if (own !== architecture) problems.push({ code: 'host-system-unsupported', detail: `Its processor is ${own}, and the programs are for ${architecture}.` });
  const taken = await listenerOn(server.host, server.transport, Object.values(MEMBER_PORTS));
  if (taken !== undefined)
    problems.push({ code: 'port-in-use', detail: `Port ${taken.port} is used by ${taken.program}. Stop that, or give it another port.` });
  if (marker !== undefined && !(await server.has(BROUGHT_BY_USER))) {
    problems.push({ code: 'host-taken', detail: 'Holdfast created it for a cluster, and may switch it off or delete it. Use a server of your own.' });
  }
  refuseAny(server, problems);
  if (marker !== undefined)
    context.say(`${server.host} has a node that is tuned for all its memory. Afterwards, run: ./holdfast clusters retune ${marker.clusterId}`);
};

export const architectureOf = (server: Server): Promise<string> => server.run('Asking for the processor', ['uname', '-m']);

const refuseAny = ({ host }: Server, problems: readonly { code: string; detail: string }[]): void => {
  if (problems[0] !== undefined) throw refused(problems[0].code, `${host} cannot be a member. ${problems.map(({ detail }) => detail).join(' ')}`);
};

export const alreadyMember = async (server: Server, { members }: Roster): Promise<Error> => {
  const command = (await server.has(`${MEMBER.programs}/member`)) ? REMOVE_COMMAND : `rm -rf ${MEMBER.settings} ${MEMBER.state}`;
  const remedy = `If nothing needs that any more, delete it there as root: ${command}`;
  return refused('already-member', `${server.host} has the data of the Holdfast on ${members.map((member) => member.host).join(', ')}. ${remedy}`);
};

/** After the upload: shows that the programs run there, and that the watchdog can be used. */
export const checkOnServer = async (server: Server, software: Software, { watchdog }: Settings): Promise<void> => {
  if (!(await server.has(MEMBER.configuration))) await server.run('The check', memberCommand(software, 'check', watchdog));
};

/** Throws CliFailure. */
export const requirePaths = async (servers: readonly Server[], paths: readonly string[], why = 'The settings name it. Create or mount it.'): Promise<void> => {
  for (const server of paths.length === 0 ? [] : servers) {
    const present = await server.existing(paths);
    const missing = paths.find((path) => !present.includes(path));
    if (missing !== undefined) throw refused('folder-missing', `${missing} does not exist on ${server.host}. ${why}`);
  }
};

/** Returns the address at which the other members reach a server. It must be on an interface, since the member listens on it. Throws CliFailure. */
export const addressOf = async (host: string, { networks = [] }: HostMeasures, network: string | undefined): Promise<string> => {
  const own = networks.map((each) => each.replace(/\/.*/, ''));
  const wanted = network ?? (await resolved(host));
  const address = own.find(isWithin(wanted));
  if (address !== undefined) return address;
  throw refused(
    'address-unusable',
    `${host} has no interface in ${wanted}, only ${networks.join(', ') || 'loopback'}. Name the servers' common network: --network CIDR`,
  );
};

const resolved = async (address: string): Promise<string> => {
  const { ipAddress, problem } = await resolveHost({ address }, resolveBySystem);
  if (problem !== undefined) throw refused(problem.code, problem.detail);
  return ipAddress;
};

const familyOf = (address: string): 'ipv4' | 'ipv6' => (isIPv4(address) ? 'ipv4' : 'ipv6');

const isWithin = (network: string): ((address: string) => boolean) => {
  const [base = '', bits] = network.split('/');
  const list = new BlockList();
  try {
    if (bits === undefined) list.addAddress(base, familyOf(base));
    else list.addSubnet(base, Number.parseInt(bits), familyOf(base));
  } catch {
    throw malformed('--network must be a range such as 10.0.0.0/24.');
  }
  return (address) => list.check(address, familyOf(address));
};
