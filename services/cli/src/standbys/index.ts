import { setTimeout as delay } from 'node:timers/promises';
import type { Command } from 'commander';
import { HoldfastApi, type ClusterView } from '../client/holdfast-api.js';
import type { Leaf, Running } from '../leaf.js';
import { addWithOperations } from '../operations/add-with-operations.js';
import { lossText, replayText } from './standby-lines.js';

export const addStandbyCommands = async (program: Command, running: Running, verb?: string): Promise<void> => {
  await addWithOperations(program.command('standbys'), running, verb, [listStandbys]);
};

const listStandbys: Leaf<object> = {
  usage: 'list <cluster>',
  summary: 'List the standbys of a cluster, or of its source, and what a forced switch to each would lose',
  examples: ['./holdfast standbys list shop', './holdfast standbys list shop --json'],
  run: async (context, [name = '']) => {
    const api = new HoldfastApi(context);
    const read = (cluster: string): Promise<ClusterView> => api.GET('/v1/clusters/{cluster}', { params: { path: { cluster } } });
    const source = await readSettled(async () => {
      const named = await read(name);
      return named.standby ? read(named.standby.source.id) : named;
    });
    const items = source.standbys ?? [];
    context.rows(
      items,
      [
        { header: 'name', cell: (row) => row.name },
        { header: 'source', cell: (row) => row.standby?.source.name },
        { header: 'status', cell: (row) => row.status },
        { header: 'provider', cell: (row) => `${row.provider}/${row.region}` },
        { header: 'replay', cell: (row) => row.standby && replayText(row.standby) },
        { header: 'would lose', cell: (row) => row.standby && lossText(row.standby) },
        { header: 'health', cell: (row) => row.health },
      ],
      { items },
      source.standby
        ? `${source.name} has become a standby of ${source.standby.source.name}. See: ./holdfast standbys list ${source.standby.source.name}`
        : `${source.name} has no standby. To create one: ./holdfast standbys create ${source.name} --name NAME`,
    );
  },
};

const REREADS_MAX = 6;

/** A stop restarts a standby's servers, and their next readings come a moment after its operation has ended. Waits up to 3 s for those. */
export const readSettled = async (read: () => Promise<ClusterView>, intervalMs = 500): Promise<ClusterView> => {
  for (let rereads = 0; ; rereads += 1) {
    const source = await read();
    const isDue = source.standbys?.some(({ status, standby }) => status === 'running' && standby?.stopAt !== undefined && standby.loss?.state === 'unknown');
    if (isDue !== true || rereads === REREADS_MAX) return source;
    await delay(intervalMs);
  }
};
