import { MARKER_PATH, type MachineRequest } from '@holdfast/domain';
import { readScript } from '../../scripts/index.js';
import { TransportFailed, type Transport, type TransportCommand } from '../debian/transport.js';
import type { SshTransport } from './ssh-transport.js';

/** The marker file on a host: which machine the host is used for. */
export interface HostMarker {
  readonly machineId: string;
  readonly clusterId: string;
  readonly operationId?: string;
  readonly name: string;
  readonly ports: readonly number[];
  readonly createdAt: string;
  /** The installation of Holdfast that the machine belongs to. */
  readonly owner: string;
  readonly quarantinedAt?: string;
}

export const markerFor = ({ machineId, clusterId, operationId, name, ports }: MachineRequest, owner: string, createdAt: string): HostMarker => ({
  ...{ machineId, clusterId, name, ports, createdAt, owner },
  ...(operationId === undefined ? {} : { operationId }),
});

/** One line, its members in one order, so that a shell can compare it whole. */
export const markerText = ({ machineId, clusterId, name, ports, createdAt, owner, operationId, quarantinedAt }: HostMarker): string =>
  `${JSON.stringify({ machineId, clusterId, name, ports, createdAt, owner, operationId, quarantinedAt })}\n`;

const isText = (value: unknown): value is string => typeof value === 'string' && value !== '' && value.length <= 200;
const isPort = (value: unknown): value is number => typeof value === 'number' && Number.isInteger(value);

/** Undefined when the text is not a marker. Untrusted input: unknown members are dropped. */
export const parseMarker = (text: string): HostMarker | undefined => {
  let read: unknown;
  try {
    read = JSON.parse(text);
  } catch {
    return undefined;
  }
  if (typeof read !== 'object' || read === null) return undefined;
  const { machineId, clusterId, name, ports, createdAt, owner, operationId, quarantinedAt } = read as Record<string, unknown>;
  if (!isText(machineId) || !isText(clusterId) || !isText(name) || !isText(createdAt) || !isText(owner)) return undefined;
  return {
    ...{ machineId, clusterId, name, createdAt, owner },
    ports: Array.isArray(ports) ? ports.filter(isPort) : [],
    ...(isText(operationId) ? { operationId } : {}),
    ...(isText(quarantinedAt) ? { quarantinedAt } : {}),
  };
};

export const WRITE_MARKER: string = readScript(import.meta.url, 'scripts/write-marker.sh');

/** Exit code of WRITE_MARKER if a marker already exists. */
export const MARKER_IS_THERE = 17;

export const READ_MARKER = `[ ! -e ${MARKER_PATH} ] || cat ${MARKER_PATH}`;

/** Exit code of the guard if the marker is not the expected one. The program was not started. */
const GUARD_REFUSED = 121;
/** Starts a program only while the host carries the marker that is expected: `sh -c GUARD sh MARKER PROGRAM ARGUMENTS`. */
const GUARD = `[ "$(cat ${MARKER_PATH} 2> /dev/null)" = "$1" ] || { echo 'holdfast-guard: the host serves this machine no more.' >&2; exit ${GUARD_REFUSED}; }
export HOLDFAST_GUARD_FILE=${MARKER_PATH} HOLDFAST_GUARD_LINE="$1"
shift
exec "$@"`;
const GUARD_WORDS = 'holdfast-guard:';

/** Runs programs on a host only while its marker names this machine. A session checks the marker again before each of its commands. */
export class GuardedTransport implements Transport {
  private readonly expected: string;

  constructor(
    private readonly transport: SshTransport,
    marker: HostMarker,
  ) {
    this.expected = markerText(marker).trimEnd();
  }

  async exec(command: TransportCommand): Promise<number> {
    let isRefused = false;
    const exitCode = await this.transport.exec({
      ...command,
      argv: ['sh', '-c', GUARD, 'sh', this.expected, ...command.argv],
      onOutput: (stream, piece) => {
        if (stream === 'stderr' && Buffer.from(piece).toString('latin1').startsWith(GUARD_WORDS)) isRefused = true;
        return command.onOutput(stream, piece);
      },
    });
    if (exitCode === GUARD_REFUSED && isRefused) throw new TransportFailed('the host no longer serves this machine');
    return exitCode;
  }
}
