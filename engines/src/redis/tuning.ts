import { bytesInWords, type EngineNode, type EngineTuning, type ServerParameters } from '@holdfast/domain';
import { ParameterRefused } from '../kit/node-errors.js';
import { peoplesParametersOf, withDefaults } from '../kit/own-parameters.js';
import { parseInfo } from './info.js';
import { LAYOUT, SERVICE } from './layout.js';
import { withSession, type Session } from './session.js';
import { BACKLOG, followingFrom, redisBytesOf, settingsFor, TUNING, whyBacklogLeavesNoRoom } from './spec/tuning.js';

/** Throws ParameterRefused for a lower limit at which a primary would refuse every write. A server that evicts keys is a cache, and may shrink. */
const requireRoomForData = async (session: Session, node: EngineNode, values: ServerParameters): Promise<void> => {
  const { maxmemory, 'maxmemory-policy': policy, [BACKLOG]: backlog } = values;
  if (typeof maxmemory !== 'string') return;
  const info = parseInfo(await session.text('INFO'));
  const limit = redisBytesOf(maxmemory);
  const freed = typeof backlog === 'string' ? Math.max(Number(info.get('repl_backlog_histlen')) - redisBytesOf(backlog), 0) : 0;
  const used = Number(info.get('used_memory')) - Number(info.get('mem_not_counted_for_evict') ?? 0) - freed;
  const evictsAll = (policy ?? info.get('maxmemory_policy') ?? '').startsWith('allkeys');
  if (info.get('role') !== 'master' || evictsAll || limit >= Math.min(used, Number(info.get('maxmemory')))) return;
  const sizes = `it holds ${bytesInWords(used)}, which is more than a maxmemory of ${bytesInWords(limit)}`;
  throw new ParameterRefused(node.name, `${sizes}, and would refuse writes. Delete keys first, or keep a higher limit.`);
};

/**
 * Throws ParameterRefused for new values that the machine has no room for, or that leave none for the data.
 * @param after all that users have set, with the changes
 */
export const requireRoomFor = async (session: Session, node: EngineNode, changed: ServerParameters, after: ServerParameters): Promise<void> => {
  const tuned = { ...settingsFor(node), ...followingFrom(after) };
  if (!Object.keys(tuned).some((name) => name in changed)) return;
  const inForce = (name: string): string => String(after[name] ?? tuned[name]);
  const limits = { maxmemory: inForce('maxmemory'), [BACKLOG]: inForce(BACKLOG) };
  // The plan compares two values of the user's. An undo sets one after the other.
  const noRoom = typeof after['maxmemory'] === 'string' || !(BACKLOG in changed) ? undefined : whyBacklogLeavesNoRoom(limits);
  const tooLarge = TUNING.whyTooLarge?.(changed, (await node.machine.metrics()).memoryTotalBytes);
  if (tooLarge !== undefined) throw new ParameterRefused(node.name, `${tooLarge} Set a lower value.`);
  if (noRoom !== undefined) throw new ParameterRefused(node.name, noRoom);
  if ('maxmemory' in changed) await requireRoomForData(session, node, { ...changed, ...limits });
};

/** Changes only these lines. They come first, so that the included files can still override them. */
const writeSettings = async (node: EngineNode): Promise<void> => {
  const settings = settingsFor(node);
  const kept = (await node.machine.readFile(LAYOUT.config)).split('\n').filter((line) => !Object.hasOwn(settings, line.split(' ', 1)[0] ?? ''));
  await node.machine.writeFile(LAYOUT.config, [...Object.entries(settings).map((setting) => setting.join(' ')), ...kept].join('\n'), { mode: 0o600 });
};

export const REDIS_TUNING: EngineTuning = {
  read: async (node, login) => {
    const words = (await withSession(node, login, (session) => session.ask('CONFIG', 'GET', '*'))) as (string | null)[];
    const values = words.flatMap((name, at) => (at % 2 === 0 ? [[String(name), words[at + 1] ?? ''] as const] : []));
    return withDefaults(node, LAYOUT.parameters, new Map(values));
  },
  apply: async (node, { superuser }) => {
    if ((await node.machine.serviceStatus(SERVICE)).state === 'running') {
      const set = await peoplesParametersOf(node, LAYOUT.parameters);
      const own = Object.entries({ ...settingsFor(node), ...followingFrom(set) }).filter(([name]) => typeof set[name] !== 'string');
      await withSession(node, superuser, async (session) => {
        await requireRoomForData(session, node, Object.fromEntries(own));
        for (const setting of own) await session.ask('CONFIG', 'SET', ...setting);
      });
    }
    await writeSettings(node);
    return [];
  },
};
