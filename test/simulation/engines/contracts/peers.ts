import type { Machine, MachineRequest } from '@holdfast/domain';
import type { PeersClient, PeersTarget } from '../../../peers/peers-client.js';
import type { PeersContract } from '../../../peers/peers.contract.js';
import { commonParts, loginsOn } from '../../replicated/common.js';
import { Backups } from '../backups/backups.js';
import { peersModel } from '../peers/model.js';
import type { Peer } from '../peers/ring.js';
import { Bench } from './bench.js';

/** Each table has its own range of rows. */
const TABLE_ROWS = 1_000_000;

export const simulatedPeers = (): PeersContract => {
  const bench = new Bench<Peer>('opensearch');
  const { world, provider, engine } = bench;
  const backups = new Backups(world);
  const tables: string[] = [];

  const connect = async ({ seeds, user, password }: PeersTarget): Promise<PeersClient> => {
    const peer = seeds.map(({ host }) => world.hostAt(host)?.server as Peer).find(({ takesWrites }) => takesWrites);
    const ring = peer?.ring;
    if (!peer || !ring || !loginsOn(peer, user)?.some((login) => login.password === password)) throw new Error('The login was refused.');
    return {
      async create(name, copies) {
        tables.push(name);
        ring.copies = Math.max(ring.copies, copies);
      },
      async write(name, id) {
        if (ring.commit(tables.indexOf(name) * TABLE_ROWS + id) === undefined) throw new Error('The write was refused.');
      },
      async read(name) {
        const rows = ring.partitions.flatMap(({ rows, live }) => (live.length > 0 ? rows : []));
        return rows.filter((row) => Math.floor(row / TABLE_ROWS) === tables.indexOf(name)).map((row) => row % TABLE_ROWS);
      },
      drop: () => Promise.reject(new Error('Simulated tables cannot be dropped.')),
      close: async () => undefined,
    };
  };

  const create = async (request: MachineRequest): Promise<Machine> => {
    const machine = await provider.create(request);
    return { ...machine, stopService: async () => bench.server({ machine }).stop(), serviceLog: async () => [] };
  };

  const parameter = { name: 'search.max_buckets', value: '20000' };
  return {
    subject: { engine, version: '2', mode: 'multi-primary', parameter, encrypts: false, connect },
    simulated: {
      parts: { ...commonParts(world, true), topology: 'peers', server: peersModel(world).driver(engine), backups: backups.driver(undefined) },
      provider: { ...provider, create },
      repository: backups.repositories.open({ clusterId: 'peers', location: { kind: 'local', url: '/backups' }, login: {}, key: 'key' }),
    },
  };
};
