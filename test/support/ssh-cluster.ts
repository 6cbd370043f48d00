import { startSshContainers, type SshContainers, type SshServerOptions } from './ssh-containers.js';
import { TestStack } from './test-stack.js';

const DEPLOY_MS = 600_000;
/** Debian 12's versions, which the preinstalled images have. */
export const VERSIONS: Readonly<Record<string, string>> = { postgresql: '15', mariadb: '10.11', valkey: '8', redis: '7.0' };

export interface SshHostsOptions {
  readonly hosts: number;
  /** Preinstalled on the hosts, and the default of `deploy`. Default: postgresql. */
  readonly engine?: string;
  readonly server?: SshServerOptions;
  /** Goes into the environment of the control plane. */
  readonly env?: Readonly<Record<string, string>>;
}

export interface SshClusterOptions extends SshHostsOptions {
  /** The input of the deployment. A function can ask for `containers.spareAddress()`. */
  readonly input?: Readonly<Record<string, unknown>> | ((containers: SshContainers) => Readonly<Record<string, unknown>>);
}

/** A control plane with registered hosts. */
export interface SshHosts {
  readonly stack: TestStack;
  readonly containers: SshContainers;
  /** The addresses of the hosts, in the order in which they were added. */
  readonly addresses: readonly string[];
  /** Starts, registers and checks another server. Returns its address. */
  addHost(server?: SshServerOptions): Promise<string>;
  /** Deploys a cluster and returns its name. By default it is `shop`, a primary with two replicas. */
  deploy(input?: Readonly<Record<string, unknown>>): Promise<string>;
  stop(): Promise<void>;
}

export type SshCluster = SshHosts & { readonly name: string };

/** Needs a build, root and Docker. */
export const startSshHosts = async ({ hosts, engine = 'postgresql', server, env }: SshHostsOptions): Promise<SshHosts> => {
  const containers = await startSshContainers();
  const stack = await orUndo(TestStack.start(env), () => containers.stop());
  const addresses: string[] = [];
  const addHost = async (options = server): Promise<string> => {
    const { address, user } = await containers.start({ preinstalled: engine, ...options });
    const added = await stack.api.post('/hosts', { address, user, privateKey: containers.privateKey });
    const { body } = added.status === 201 ? await stack.api.post(`/hosts/${String(added.body['id'])}/check`) : added;
    if (body['status'] !== 'free') throw new Error(`The host ${address} cannot be used: ${JSON.stringify(body)}`);
    addresses.push(address);
    return address;
  };
  const deploy = async (input: Readonly<Record<string, unknown>> = {}): Promise<string> => {
    const body = { name: 'shop', engine, version: VERSIONS[engine], mode: 'primary-replica', nodes: 3, provider: 'ssh', ...input };
    await stack.succeeded(await stack.api.accepted('POST', '/clusters', body), DEPLOY_MS);
    return body.name;
  };
  const stop = (): Promise<void> => stack.stop().finally(() => containers.stop());
  for (let host = 0; host < hosts; host += 1) await orUndo(addHost(), stop);
  return { stack, containers, addresses, addHost, deploy, stop };
};

/** Starts a control plane and its hosts, and deploys a cluster on them. */
export const startSshCluster = async ({ input, ...options }: SshClusterOptions): Promise<SshCluster> => {
  const hosts = await startSshHosts(options);
  const name = await orUndo(hosts.deploy(typeof input === 'function' ? input(hosts.containers) : input), () => hosts.stop());
  return { ...hosts, name };
};

const orUndo = async <T>(work: Promise<T>, undo: () => Promise<void>): Promise<T> => {
  try {
    return await work;
  } catch (problem) {
    await undo();
    throw problem;
  }
};
