import { commandLineOf, type MachineListing } from '@holdfast/domain';
import type Docker from 'dockerode';
import { askDocker, unlessStatus } from './docker-api.js';

/** A machine's container, as Docker lists it. */
export interface Found {
  readonly id: string;
  readonly labels: Labels;
  /** The id of the image that it was made from. */
  readonly image: string;
  readonly state: MachineState;
  readonly isRunning: boolean;
  readonly createdAt: Date;
}

/** Containers, volumes and networks with the labels of this installation. */
export class OwnContainers {
  constructor(
    private readonly docker: Docker,
    private readonly installation: string,
  ) {}

  async find(machineId: string): Promise<Found | undefined> {
    requireMachineId(machineId);
    return (await this.containers([`${LABEL.machine}=${machineId}`]))[0];
  }

  async containers(labels: readonly string[] = [LABEL.machine]): Promise<Found[]> {
    const filters = { label: [`${LABEL.installation}=${this.installation}`, ...labels] };
    const listed = await askDocker(() => this.docker.listContainers({ all: true, filters }));
    return listed.map(({ Id, ImageID, Labels: own, Names, State, Created }) => ({ id: Id, labels: own, image: ImageID, state: stateOf(Names[0] ?? ''), isRunning: State === 'running', createdAt: new Date(Created * 1000) }));
  }

  async volumes(labels: readonly string[] = [LABEL.machine]): Promise<Docker.VolumeInspectInfo[]> {
    const filters = { label: [`${LABEL.installation}=${this.installation}`, ...labels] };
    return (await askDocker(() => this.docker.listVolumes({ filters }))).Volumes ?? [];
  }

  async networks(): Promise<Docker.NetworkInspectInfo[]> {
    return askDocker(() => this.docker.listNetworks({ filters: { label: [`${LABEL.installation}=${this.installation}`, LABEL.cluster] } }));
  }

  async volumeOf(machineId: string): Promise<Docker.VolumeInspectInfo | undefined> {
    return (await this.volumes([`${LABEL.machine}=${machineId}`]))[0];
  }
}

/** Labels of containers, volumes and networks. Nothing without them is ever changed. */
export const LABEL = {
  installation: 'io.holdfast.installation',
  machine: 'io.holdfast.machine',
  cluster: 'io.holdfast.cluster',
  operation: 'io.holdfast.operation',
  name: 'io.holdfast.name',
  address: 'io.holdfast.address',
  /** Marks temporary containers that run one command. */
  errand: 'io.holdfast.errand',
} as const;

export type Labels = Readonly<Record<string, string>>;

/** Docker has an object with a name that Holdfast needs, but without its labels. It is left as it is. */
export class NotOurs extends Error {
  override readonly name = 'NotOurs';
  constructor(what: string, options?: ErrorOptions) {
    super(`Docker has a ${what} that this Holdfast did not create. Rename or remove it.`, options);
  }
}

/** Throws NotOurs. */
export const requireOurs = (what: string, installation: string, labels: Labels | null | undefined): void => {
  if (labels?.[LABEL.installation] !== installation) throw new NotOurs(what);
};

/**
 * A machine's state is stored in its container's name, because names are unique and renames are atomic:
 * `holdfast-new.…` until it is complete, `holdfast.…`, and `holdfast-quarantined.MILLISECONDS.…`.
 */
export type MachineState = { readonly kind: 'new' } | { readonly kind: 'complete' } | { readonly kind: 'quarantined'; readonly since: Date };

const MACHINE_ID = /^[A-Za-z0-9][A-Za-z0-9_.-]{0,127}$/;

export const requireMachineId = (machineId: string): void => {
  if (!MACHINE_ID.test(machineId)) throw new Error(`${JSON.stringify(machineId)} is not a valid machine id.`);
};

export const containerName = (installation: string, machineId: string, state: MachineState): string => {
  const prefix = state.kind === 'new' ? 'holdfast-new' : state.kind === 'complete' ? 'holdfast' : `holdfast-quarantined.${state.since.getTime()}`;
  return `${prefix}.${installation}.${machineId}`;
};

/** @param name as Docker lists it, with a slash before it */
export const stateOf = (name: string): MachineState => {
  if (name.startsWith('/holdfast.')) return { kind: 'complete' };
  const since = /^\/holdfast-quarantined\.(\d+)\./.exec(name)?.[1];
  return since === undefined ? { kind: 'new' } : { kind: 'quarantined', since: new Date(Number(since)) };
};

export const volumeName = (installation: string, machineId: string): string => `holdfast.${installation}.${machineId}`;
export const networkName = (installation: string, clusterId: string): string => `holdfast.${installation}.${clusterId}`;

export const listingFrom = (labels: Labels, createdAt: Date, state: MachineState): MachineListing => ({
  machineId: labels[LABEL.machine] ?? '',
  clusterId: labels[LABEL.cluster] ?? '',
  ...(labels[LABEL.operation] === undefined ? {} : { operationId: labels[LABEL.operation] }),
  name: labels[LABEL.name] ?? '',
  address: labels[LABEL.address] ?? '',
  createdAt: createdAt.toISOString(),
  ...(state.kind === 'quarantined' ? { state: 'quarantined' as const, quarantinedAt: state.since.toISOString() } : { state: 'present' as const }),
});

/** systemd's DefaultTimeoutStopSec. */
const STOP_SECONDS = 90;

/** Stops the machines as a shutdown would; they stay stopped until `startMachines`, also when Docker is restarted. */
export const stopMachines = async (docker: Docker, own: OwnContainers): Promise<void> => {
  const running = (await own.containers()).filter((found) => found.isRunning);
  await Promise.all(running.map(({ id }) => unlessStatus([304, 404], () => docker.getContainer(id).stop({ t: STOP_SECONDS }))));
};

/** Starts the machines that were stopped; what is in quarantine or half-made stays as it is. */
export const startMachines = async (docker: Docker, own: OwnContainers): Promise<void> => {
  const stopped = (await own.containers()).filter((found) => !found.isRunning && found.state.kind === 'complete');
  await Promise.all(stopped.map(({ id }) => unlessStatus([304, 404], () => docker.getContainer(id).start())));
};

const ERRAND_MS = 60_000;

/** Runs a short command in a temporary container without a network, and returns its output. */
export const runErrand = async (docker: Docker, installation: string, errand: { image: string; argv: string[]; volume?: string }): Promise<string> => {
  await removeLeftOver(docker, installation);
  const container = await askDocker(() =>
    docker.createContainer({
      Image: errand.image,
      Cmd: errand.argv,
      Tty: true,
      Labels: { [LABEL.installation]: installation, [LABEL.errand]: 'yes' },
      HostConfig: { NetworkMode: 'none', ...(errand.volume === undefined ? {} : { Mounts: [{ Type: 'volume', Source: errand.volume, Target: '/volume' }] }) },
    }),
  );
  try {
    await askDocker(() => container.start());
    const { StatusCode: code } = (await askDocker(() => container.wait({ abortSignal: AbortSignal.timeout(ERRAND_MS) }))) as { StatusCode: number };
    const output = (await askDocker(() => container.logs({ stdout: true, stderr: true, follow: false }))).toString('utf8').replaceAll('\r\n', '\n');
    if (code !== 0) throw new Error(`${commandLineOf(errand.argv)} in a container of ${errand.image} exited with ${code}: ${output.slice(-1000)}`);
    return output;
  } finally {
    await unlessStatus([404, 409], () => container.remove({ force: true }));
  }
};

/** Removes temporary containers of callers that died. */
const removeLeftOver = async (docker: Docker, installation: string): Promise<void> => {
  const filters = { label: [`${LABEL.installation}=${installation}`, `${LABEL.errand}=yes`] };
  const old = Date.now() / 1000 - (2 * ERRAND_MS) / 1000;
  for (const { Id, Created } of await askDocker(() => docker.listContainers({ all: true, filters }))) {
    if (Created < old) await unlessStatus([404, 409], () => docker.getContainer(Id).remove({ force: true }));
  }
};
