import { existsSync, readdirSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import type { ClusterNode } from '@holdfast/domain';
import { localCrashes } from '../chaos/crashes.js';
import { startTestCloud } from '../clouds/server/index.js';
import { prepareAcmeServer, type AcmeServer } from '../support/acme-server.js';
import { loseMachine } from '../support/lose-machine.js';
import { startS3, type S3Server } from '../support/s3-server.js';
import { startSshHosts } from '../support/ssh-cluster.js';
import type { SshContainers } from '../support/ssh-containers.js';
import { TestStack } from '../support/test-stack.js';
import type { Journey } from './table.js';

/** An installation of Holdfast, with the machines and the repository of a journey. */
export interface Site {
  readonly stack: TestStack;
  /** Part of a deployment's input. */
  readonly placement: object;
  readonly repository: object;
  /** The networks from which the tests connect. */
  readonly clients: readonly string[];
  /** These three only over SSH. */
  readonly acme?: AcmeServer;
  readonly containers?: SshContainers;
  readonly s3?: S3Server;
  /** Cuts the machine's power. Returns the function that boots it. */
  crash(node: ClusterNode): Promise<() => Promise<unknown>>;
  /** The machine never returns. */
  lose(node: ClusterNode): Promise<void>;
  /** The machines that are still in use, although they belong to none of these nodes. */
  strayMachines(nodes: readonly ClusterNode[]): Promise<string[]>;
}

type Start = (journey: Journey, cleanup: (stop: () => Promise<void>) => void) => Promise<Site>;

/** Two sets of three nodes for a restore in place, and one that is lost. */
const HOSTS = 7;

const bucket = async (cleanup: Parameters<Start>[1], address?: string): Promise<Pick<Site, 'repository' | 's3'>> => {
  const s3 = await startS3(undefined, address === undefined ? undefined : { address, pid: process.pid });
  cleanup(() => s3.stop());
  return { s3, repository: { ...s3.location, login: s3.login } };
};

const local: Start = async ({ repository: kind }, cleanup) => {
  const stack = await TestStack.start();
  const { home, machinesDirectory } = stack.configuration;
  cleanup(() => stack.stop().finally(() => rm(`${home}-borg`, { recursive: true, force: true })));
  const machines = () => (existsSync(machinesDirectory) ? readdirSync(machinesDirectory) : []);
  return {
    stack,
    placement: {},
    ...(kind === 's3' ? await bucket(cleanup) : { repository: { kind, ...(kind === 'borg' && { url: `${home}-borg` }) } }),
    clients: ['127.0.0.0/8'],
    crash: localCrashes(stack).machine,
    lose: (node) => loseMachine(stack, node, 'local'),
    strayMachines: async (nodes) => machines().filter((id) => /-n\d+$/.test(id) && !nodes.some((node) => node.id === id)),
  };
};

interface Containers {
  kill(address: string): Promise<void>;
  boot(address: string): Promise<void>;
}

const onContainers = (containers: Containers, addressesInUse: (lost: readonly string[]) => Promise<string[]>) => {
  const lost: string[] = [];
  return {
    crash: async ({ address = '' }: ClusterNode) => {
      await containers.kill(address);
      return () => containers.boot(address);
    },
    lose: async ({ address = '' }: ClusterNode) => {
      lost.push(address);
      await containers.kill(address);
    },
    strayMachines: async (nodes: readonly ClusterNode[]) => (await addressesInUse(lost)).filter((address) => !nodes.some((node) => node.address === address)),
  };
};

const ssh: Start = async ({ engine }, cleanup) => {
  const acme = await prepareAcmeServer();
  cleanup(() => acme.stop());
  const hosts = await startSshHosts({ hosts: HOSTS, engine, env: acme.env });
  cleanup(() => hosts.stop());
  const { stack, containers, addresses } = hosts;
  const addressesInUse = async (lost: readonly string[]) => {
    const running = addresses.filter((address) => !lost.includes(address));
    const units = await Promise.all(running.map((address) => containers.inside(address, 'systemctl', 'list-units', '--no-legend', 'holdfast-*.service')));
    return running.filter((_, index) => units[index] !== '');
  };
  return {
    stack,
    acme,
    placement: { address: containers.spareAddress() },
    containers,
    ...(await bucket(cleanup, containers.clientAddress)),
    clients: [containers.clientAddress.replace(/\d+$/, '0/24')],
    ...onContainers(containers, addressesInUse),
  };
};

const hetzner: Start = async ({ engine }, cleanup) => {
  const cloud = await startTestCloud('hetzner', { machines: 'containers', preinstalled: engine });
  cleanup(() => cloud.stop());
  const stack = await TestStack.start(cloud.env);
  cleanup(() => stack.stop());
  const { containers, front } = cloud;
  const { status, body } = await stack.api.post('/cloud-accounts', { name: 'main', provider: 'hetzner', credentials: front.credentials.first });
  if (status >= 300) throw new Error(`The cloud account was refused: ${JSON.stringify(body)}`);
  const servers = async () => (await front.held()).filter(({ kind }) => kind === 'server').map(({ machine }) => String(machine?.publicAddress));
  return {
    stack,
    placement: { region: front.example.region, size: front.example.size },
    ...(await bucket(cleanup, containers.gateway)),
    clients: [containers.gateway],
    ...onContainers(containers, servers),
  };
};

/** Passes `cleanup` what stops each part, as soon as that has started. */
export const startSite: Start = (journey, cleanup) => ({ local, ssh, hetzner })[journey.provider](journey, cleanup);
