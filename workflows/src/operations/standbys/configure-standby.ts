import { delayFaults, TIME_PATTERN, type Refusal, type Replay, type Standby } from '@holdfast/domain';
import { specOf } from '@holdfast/engines/specs';
import { operation, type InputOf } from '../../lib/operation.js';
import { invalid } from '../../lib/plan-operation.js';
import { DELAY_FIELD } from './create-standby.js';
import { refuseUnlessStandby } from './switch-site.js';
import { writeDuration } from '@holdfast/domain/grammar';

const INPUT = {
  delayMs: { ...DELAY_FIELD, description: `${DELAY_FIELD.description} 0 ends the delay.` },
  stopAt: {
    type: 'text',
    option: '--stop-at <time>',
    description: 'Apply every commit before this past time now, and no other.',
    example: '2026-11-21T12:00:01Z',
  },
  resume: { type: 'flag', description: 'Go on after a stop, with the delay. What it was stopped for is then applied.' },
} as const;

type Input = InputOf<typeof INPUT>;

/** Needs no source, so a mistake can be kept out while the source is down. A stop restarts the standby's PostgreSQL servers. */
export const configureStandby = operation({
  name: 'configure-standby',
  summary: 'Changes the delay of a standby, stops it just before a mistake, or lets it go on.',
  route: 'POST /v1/clusters/{cluster}/standby/replay',
  permission: 'standby.configure',
  command: 'standbys configure <cluster>',
  examples: ['shop-late --delay 4h', 'shop-late --stop-at 2026-11-21T12:00:01Z --wait', 'shop-late --resume'],
  confirm: false,
  input: INPUT,
  endsRepair: ({ stopAt }) => stopAt !== undefined,
  mayLoseData: ({ delayMs, resume }) => (delayMs ?? resume) !== undefined,
  withBackups: (input, { now }) => ({ input, refusal: refuseTime(input, now) }),
  refuse: ({ cluster, input: { delayMs, stopAt, resume } }) => {
    const [fault] = delayFaults(specOf(cluster.engine), delayMs ?? 1_000);
    const isOne = (stopAt === undefined || resume === undefined) && (delayMs ?? stopAt ?? resume) !== undefined;
    const detail = 'Give --delay, --stop-at or --resume, but not both of the last two.';
    return refuseUnlessStandby(cluster) ?? (isOne ? fault && invalid(fault) : invalid({ field: 'stopAt', code: 'contradicting-options', detail }));
  },
  changes: ({ cluster, input }) => {
    const [before, after] = [cluster.standby as Standby, replayAfter(cluster.standby as Standby, input)];
    return [
      { name: 'delay', from: delayInWords(before), to: delayInWords(after) },
      { name: 'stop at', from: before.stopAt ?? 'none', to: after.stopAt ?? 'none' },
    ];
  },
  runbook: ({ cluster, input, forwardStep }) => {
    const standby = cluster.standby as Standby;
    const replay = replayAfter(standby, input);
    const { stopAt, delayMs = 0 } = replay;
    forwardStep('set-replay', {
      title: stopAt === undefined ? `Apply each commit after ${delayMs / 1000} s.` : `Apply every commit before ${stopAt}, and stop there.`,
      nodes: cluster.nodes,
      deadline: '10m',
      givesUp: 'operation',
      do: ({ standby: { setReplay } }) => setReplay(replay),
    });
    const isShorter = stopAt === undefined && (standby.stopAt !== undefined || delayMs < (standby.delayMs ?? 0));
    const stopped = [
      'Its readers may be disconnected, and it no longer protects the later writes.',
      `PostgreSQL may keep a table locked whose DROP it has stopped at. To read it: ./holdfast standbys detach ${cluster.name}`,
    ];
    return {
      nodesTouched: cluster.nodes,
      writes: 'none',
      dataAtRisk: isShorter ? `The state that ${cluster.name} shows now: it applies the commits that it has held back.` : 'Nothing.',
      warnings: stopAt === undefined ? [] : stopped,
      undo: undoOf(cluster.name, standby, input),
    };
  },
});

const undoOf = (name: string, before: Standby, { stopAt, resume }: Input): string => {
  if (stopAt !== undefined) {
    return `What was applied stays. ./holdfast standbys configure ${name} --resume ends the stop, and applies the later commits, including any mistake.`;
  }
  if (before.stopAt === undefined) return 'Set the former delay. What was applied stays.';
  return resume === true ? 'Stop it again before it has applied the later commits. What was applied stays.' : 'Set the former delay. It stays stopped.';
};

const refuseTime = ({ stopAt }: Input, now: Date): Refusal | undefined => {
  if (stopAt === undefined || (TIME_PATTERN.test(stopAt) && Date.parse(stopAt) <= now.getTime())) return undefined;
  return invalid({ field: 'stopAt', code: 'invalid-time', detail: 'Expected a past time with its zone, such as 2026-11-21T12:00:01Z.' });
};

const replayAfter = (before: Standby, { delayMs = before.delayMs ?? 0, stopAt = before.stopAt, resume }: Input): Replay => ({
  ...(delayMs !== 0 && { delayMs }),
  ...(stopAt !== undefined && resume !== true && { stopAt: new Date(stopAt).toISOString() }),
});

const delayInWords = ({ delayMs = 0 }: Pick<Standby, 'delayMs'>): string => (delayMs === 0 ? 'none' : writeDuration(delayMs));
