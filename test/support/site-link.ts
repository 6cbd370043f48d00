// Splits the servers' network into two sites with a slow link between them. Not every kernel has netem, so wirefilter delays the frames.
import { execFile, spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync, statSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { installMissing } from './debian-packages.js';
import { holdsSoon } from './holds-soon.js';
import type { SshContainers } from './ssh-containers.js';

export const ROUND_TRIP_MS = 50;
export const SITES = ['east', 'west'] as const;
export type SiteName = (typeof SITES)[number];

/** Each site is a bridge of its own. They share a subnet, so that a server keeps its address. */
export interface SiteLink {
  /** This computer's address at each site. */
  readonly ownAddresses: Readonly<Record<SiteName, string>>;
  /** Moves a server to a site for good. It can no longer be killed, rebooted or cut off alone. */
  place(address: string, site: SiteName): Promise<void>;
  /** Moves this computer, with Holdfast and the clients on it. It starts in the east. */
  moveTo(site: SiteName): Promise<void>;
  /** Silently drops every frame between the sites. */
  cut(): Promise<void>;
  mend(): Promise<void>;
  stop(): Promise<void>;
}

interface Link {
  readonly ifindex: number;
  readonly ifname: string;
  readonly link_index?: number;
  readonly address: string;
}

/** A member of the network: the process that has its namespace, its interface there, and its IP addresses. */
interface Member {
  readonly pid: number;
  readonly link: Link;
  readonly addresses: readonly string[];
}

const inNamespace = (pid: number): string[] => ['--target', String(pid), '--net'];
const ip = async (pid: number, line: string): Promise<string> => (await promisify(execFile)('nsenter', [...inNamespace(pid), 'ip', ...line.split(' ')])).stdout;
const linksOf = async (pid: number, line: string): Promise<Link[]> => JSON.parse(await ip(pid, `-json ${line}`)) as Link[];

/** Needs root. The bridges are in a network namespace that ends with this process, away from Docker's packet filter. */
export const startSiteLink = async (containers: SshContainers): Promise<SiteLink> => {
  await installMissing({ vde_switch: 'vde-switch', wirefilter: 'vde-wirefilter' });
  const [here, folder] = [process.pid, mkdtempSync(join(tmpdir(), 'holdfast-link-'))];
  const own = { east: containers.clientAddress.replace(/\d+$/, '1'), west: containers.clientAddress };
  const [{ ifname: bridge }] = (await linksOf(here, `address show to ${own.east}`)) as [Link];
  const children: ChildProcess[] = [];
  /** Each of these programs ends when its input is closed. */
  const start = (program: string, ...argv: string[]): ChildProcess => {
    const child = spawn(program, argv, { stdio: ['pipe', 'pipe', 'inherit'] });
    children.push(child);
    child.stdout.resume();
    return child;
  };
  const stop = async (): Promise<void> => {
    await Promise.all(children.filter((child) => child.kill('SIGKILL')).map((child) => once(child, 'exit')));
    rmSync(folder, { recursive: true });
  };

  const holder = start('unshare', '--net', 'sh', '-c', 'echo; exec cat');
  const middle = Number(holder.pid);
  const plug = (port: string, site: SiteName): Promise<string> => ip(middle, `link set ${port} master ${site} up`);
  try {
    await once(holder.stdout!, 'data', { signal: AbortSignal.timeout(30_000) });
    for (const site of SITES) {
      await ip(middle, `link add ${site} up type bridge`);
      await ip(middle, `tuntap add tap-${site} mode tap`);
      await plug(`tap-${site}`, site);
    }
    const hub = join(folder, 'hub');
    start('nsenter', ...inNamespace(middle), 'vde_switch', '--hub', '--tap', 'tap-east', '--sock', hub);
    await holdsSoon(async () => void statSync(join(hub, 'ctl')));
    start('nsenter', ...inNamespace(middle), 'wirefilter', '-v', `${hub}:tap://tap-west`, '-d', String(ROUND_TRIP_MS / 2));
    await ip(here, `link add site-${middle} up master ${bridge} type veth peer name computer netns ${middle}`);
    await plug('computer', 'east');
  } catch (problem) {
    await stop();
    throw problem;
  }

  const members: Member[] = [{ pid: here, link: (await linksOf(here, `link show ${bridge}`))[0], addresses: Object.values(own) }];
  return {
    ownAddresses: own,
    place: async (address, site) => {
      const pid = await containers.initOf(address);
      const [link] = (await linksOf(pid, 'link show type veth')) as [Link];
      const { ifname: port } = (await linksOf(here, 'link show')).find(({ ifindex }) => ifindex === link.link_index)!;
      await ip(here, `link set ${port} netns ${middle}`);
      await plug(port, site);
      const member = { pid, link, addresses: [address] };
      for (const other of members) await Promise.all([introduce(member, other), introduce(other, member)]);
      members.push(member);
    },
    moveTo: async (site) => {
      await plug('computer', site);
      await ip(here, `route replace ${own.east.replace(/\d+$/, '0/24')} dev ${bridge} src ${own[site]}`);
    },
    cut: async () => void (await ip(middle, 'link set tap-west nomaster')),
    mend: async () => void (await plug('tap-west', 'west')),
    stop,
  };
};

/** A failed ARP request would report a cut link at once, which a lost site behind routers does not. */
const introduce = async ({ link, addresses }: Member, to: Member): Promise<void> => {
  for (const address of addresses) await ip(to.pid, `neighbour replace ${address} lladdr ${link.address} dev ${to.link.ifname} nud permanent`);
};
