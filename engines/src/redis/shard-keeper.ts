import type { EngineNode } from '@holdfast/domain';
import { readScript } from '@holdfast/infra/scripts';
import { ensureSweeper } from '../kit/kept-data.js';
import { LAYOUT, pathOn } from './layout.js';

const SERVICE = 'shard-keeper';
const SCRIPT = 'keep-shard-data.sh';
const KEEPER = readScript(import.meta.url, 'scripts/keep-shard-data.sh');

export const removeShardKeeper = async ({ machine }: EngineNode): Promise<void> => {
  await machine.removeService(SERVICE);
  await machine.removePath(LAYOUT.held);
};

export const ensureShardKeeper = async (node: EngineNode): Promise<void> => {
  const { machine } = node;
  if ((await machine.serviceStatus(SERVICE)).state === 'running') return;
  await ensureSweeper(machine);
  await machine.writeFile(SCRIPT, KEEPER);
  await machine.ensureService({ name: SERVICE, argv: ['sh', pathOn(node, SCRIPT)], stopSignal: 'SIGTERM' });
};
