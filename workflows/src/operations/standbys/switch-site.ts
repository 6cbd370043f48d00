import { canBeUndone, lossOf, replayOf, secondOf, type ClusterShape, type Refusal, type Standby, type Warning } from '@holdfast/domain';
import { namesThat } from '@holdfast/domain/grammar';
import { traitsOf } from '@holdfast/engines/specs';
import type { TakeOver } from '../../contracts/standby-activities.js';
import { operation, type InputOf, type RunbookGiven, type StepResult } from '../../lib/operation.js';
import { conflict } from '../../lib/plan-operation.js';
import { PROMOTION_INPUT } from '../nodes/promote-node.js';

const INPUT = {
  force: { type: 'flag', description: 'Take over without the source, whose site is lost or cut off. The plan says which writes are lost.' },
  allowDataLoss: { ...PROMOTION_INPUT.allowDataLoss, description: 'Switch even if tables that are not replicated have rows (PostgreSQL: unlogged tables).' },
} as const;

type Input = InputOf<typeof INPUT> & {
  /** As in `TakeOver`. */
  readonly lostSince?: string;
  /** The source has change data capture. */
  readonly endsCapture?: true;
  /** Only the source has a second repository. */
  readonly endsCopies?: true;
  /** The source has a comparison of rows. */
  readonly leavesRows?: 'compared' | 'restored';
};

/** A round trip or two between the sites, and Holdfast's own to one of them. */
const BETWEEN_SITES_MS = 1_000;

export const refuseUnlessStandby = ({ name, standby, standbys = [] }: ClusterShape): Refusal | undefined => {
  const instead =
    standbys.length === 0 ? `To create one: ./holdfast standbys create ${name} --name NAME` : `Its standbys: ${standbys.map((each) => each.name).join(', ')}.`;
  return standby === undefined ? conflict('not-a-standby', `Cluster ${name} takes the writes, and is no standby. ${instead}`) : undefined;
};

/**
 * Makes a standby the site that takes writes, and its source a standby. One event in the source's stream decides that, so no two sites ever both get them.
 * Until then a failure lets the source serve again. If the operation is stuck after it because this site is cut off, force a switch back at the other.
 * The former source is repaired by its own watcher: that fences it, and makes it follow.
 */
export const switchSite = operation<typeof INPUT, Input>({
  name: 'switch-site',
  summary: 'Lets a standby take the writes, and makes its source a standby. Without --force, no acknowledged write is lost.',
  route: 'POST /v1/clusters/{cluster}/standby/switch',
  permission: 'standby.switch',
  command: 'standbys switch <cluster>',
  examples: ['shop-west --plan-only', 'shop-west --confirm shop-west --wait', 'shop-west --force'],
  confirm: true,
  input: INPUT,
  endsRepair: ({ force }) => force === true,
  withReadings: (input, cluster, readings) => {
    if (input.force !== true || cluster.standby === undefined) return { input };
    const loss = lossOf(cluster, readings);
    const isGoingBack = cluster.standby.stopAt !== undefined || readings.some(({ standby }) => standby?.sourceVersion !== undefined);
    const why = `${cluster.name} is stopped, or ${cluster.standby.sourceName} still serves. Later writes would be given up, as in a restore in place.`;
    const needs = isGoingBack && { needs: { permission: 'restore.replace', why } };
    if (loss.is !== 'nothing') return { input: { ...input, lostSince: loss.is === 'since' ? loss.since : '' }, ...needs };
    return {
      refusal: conflict('source-serves', `${cluster.standby.sourceName} serves, and ${cluster.name} has caught up. Leave out --force, and nothing is lost.`),
    };
  },
  withSource: (input, source, backups) => ({
    ...input,
    ...(source.cluster.changeCapture !== undefined && { endsCapture: true }),
    ...(secondOf(source.backups) !== undefined && secondOf(backups) === undefined && { endsCopies: true }),
    ...(source.backups.rows && { leavesRows: canBeUndone(source.backups.rows) ? 'restored' : 'compared' }),
  }),
  refuse: ({ cluster, input }) => {
    const { name, standby } = cluster;
    if (standby === undefined || input.force === true) return refuseUnlessStandby(cluster);
    if (standby.former !== undefined) return conflict('site-not-rejoined', `${name} does not follow ${standby.sourceName} yet. Switch when it is healthy.`);
    if (standby.stopAt !== undefined) return conflict('standby-delayed', waysFromStop(name, standby));
    if (standby.delayMs === undefined) return undefined;
    return conflict(
      'standby-delayed',
      `${name} is behind on purpose. To apply all that it has delayed, first run ./holdfast standbys configure ${name} --delay 0`,
    );
  },
  runbook: (given) => {
    const { cluster, input, step, forwardStep } = given;
    const { name, engine, nodes } = cluster;
    const { sourceId, sourceName, delayMs, stopAt, isSync } = cluster.standby as Standby;
    const takeOver: TakeOver = input.force === true ? { how: 'forced', lostSince: input.lostSince ?? '' } : { how: 'planned' };
    const chosen = chooseNode(given, takeOver);
    if (takeOver.how === 'planned') {
      step('fence-source', {
        title: `End the writes of ${sourceName}, and check that ${name} has all of them.`,
        deadline: '30s',
        writes: 'paused',
        isChained: true,
        do: ({ standby }) => standby.fenceSourceSite(chosen.result.nodeId),
        undo: { title: `Let ${sourceName} take writes again.`, do: ({ standby }) => standby.unfenceSource() },
      });
    }
    promoteStandby(given, chosen, takeOver);
    forwardStep('move-name', {
      title: `Move the DNS name of ${sourceName}, if it has one, and admit its nodes.`,
      deadline: '5m',
      do: async ({ standby, machines }) => {
        const told = await standby.moveSiteName(sourceId);
        if (cluster.restricted === true) await machines.enforceAllowlist();
        return told;
      },
    });
    attachOthers(given, chosen);
    const { localTables, switchoverPauseMs } = traitsOf(engine);
    const isForced = takeOver.how === 'forced';
    const [stop, copy] = [`./holdfast standbys configure ${name} --stop-at TIME`, `./holdfast backups configure-second ${name} KIND URL`];
    return {
      nodesTouched: nodes,
      ...(isForced ? { writes: 'none' } : { whenLate: 'undo', writePauseMs: switchoverPauseMs + BETWEEN_SITES_MS }),
      dataAtRisk: [
        ...(localTables !== undefined && (isForced || input.allowDataLoss === true) ? [`All rows of ${localTables}.`] : []),
        isForced ? lossInWords(sourceName, takeOver.lostSince) : `No acknowledged write of a replicated table: ${name} takes over only once it has all.`,
      ].join(' '),
      warnings: [
        isForced
          ? { danger: `${sourceName} is stopped as soon as it can be reached. Until then clients at its site may write to it, and those writes are lost too.` }
          : `Connections to ${sourceName} are closed. Clients must know both sites, or use the DNS name.`,
        ...(delayMs !== undefined && stopAt === undefined ? [{ danger: `It applies all that it has delayed. To leave a mistake out, first run ${stop}` }] : []),
        `${sourceName} becomes a standby. From then on the repositories, retention and allowlist of ${name} apply to the writes.`,
        `The time from now until the first backup of ${name} has ended can be restored at neither site.`,
        'Back up Holdfast afterwards: its earlier backups name the wrong site.',
        ...(cluster.restricted === true ? [] : [{ danger: `${name} has no allowlist.` }]),
        ...(input.endsCopies ? [{ danger: `Unlike ${sourceName}, ${name} has no second repository, so new backups are not copied. To add one: ${copy}` }] : []),
        ...(input.endsCapture ? [{ danger: 'Change data capture is turned off, and its consumers need a new snapshot.' }] : []),
        ...rowWarnings(input, name, sourceName),
        ...(isSync === true && nodes.length === 1 ? [{ danger: `${name} has one node, so commits are no longer synchronous.` }] : []),
      ],
      undo: `Run ./holdfast standbys switch ${sourceName} once that follows.${isForced ? ' That does not bring the lost writes back.' : ''}`,
    };
  },
});

const rowWarnings = ({ leavesRows }: Input, name: string, source: string): Warning[] => {
  if (leavesRows === undefined) return [];
  const stays = `The comparison of rows stays with ${source}. What it has set aside stays in the data until you run ./holdfast rows discard ${name}`;
  return leavesRows === 'restored' ? [{ danger: `The restore of rows can be finished or undone only after a switch back to ${source}.` }, stays] : [stays];
};

const waysFromStop = (name: string, { sourceName, stopAt }: Standby): string =>
  `${name} is stopped at ${stopAt}, so it lacks the later writes of ${sourceName}. ` +
  `To give those up and serve from that state: ./holdfast standbys switch ${name} --force. ` +
  `To keep that state as a cluster of its own: ./holdfast standbys detach ${name}. ` +
  'Resuming it applies the rest, including any mistake that it was stopped for.';

const lossInWords = (source: string, since: string): string =>
  `${since === '' ? `An unknown number of the last writes of ${source}` : `Every write that ${source} acknowledged after ${since}`}. ` +
  'They are preserved on its machines if those return.';

type Given = Pick<RunbookGiven, 'cluster' | 'step' | 'forwardStep'>;
type Chosen = StepResult<{ readonly nodeId: string }>;

export const chooseNode = ({ cluster, step }: Given, takeOver: TakeOver): Chosen =>
  step('preflight', {
    title: takeOver.how === 'planned' ? 'Check that the standby has caught up, and prepare both sites.' : 'Find the node that has the most.',
    nodes: cluster.nodes,
    deadline: '5m',
    do: ({ standby }) => standby.prepareTakeOver(takeOver),
    noUndo: 'Clients are not affected.',
  });

const othersThan = ({ nodes }: ClusterShape, nodeId: string): string[] =>
  nodes.filter(({ id, status }) => id !== nodeId && status === 'active').map(({ id }) => id);

/** The other nodes of a stopped standby have received the later commits, and would apply them. They must rejoin like a former primary. */
const followersOf = (cluster: ClusterShape, nodeId: string): string[] => (cluster.standby?.stopAt === undefined ? othersThan(cluster, nodeId) : []);

/** Its first step is the point of no return. */
export const promoteStandby = ({ cluster, forwardStep }: Given, chosen: Chosen, takeOver: TakeOver): void => {
  const standby = cluster.standby as Standby;
  const pause = { deadline: '30s', writes: takeOver.how === 'planned' ? 'paused' : 'none' } as const;
  forwardStep('take-over', {
    title: `Record that ${cluster.name} ${takeOver.how === 'detached' ? 'is a cluster of its own' : `has taken over from ${standby.sourceName}`}.`,
    ...pause,
    isChained: true,
    do: ({ standby: { recordTakeOver } }) => recordTakeOver(chosen.result.nodeId, takeOver),
  });
  if (takeOver.how === 'forced') {
    const title = `Stop ${standby.sourceName}, if it can be reached.`;
    forwardStep('stop-source', { title, ...pause, isChained: true, do: ({ standby: { stopFormerSource } }) => stopFormerSource(standby.sourceId) });
  }
  forwardStep('promote', {
    title: 'Promote that node, and route the read-write address to it.',
    nodes: cluster.nodes,
    ...pause,
    deadline: takeOver.how === 'planned' ? '5m' : '1h',
    isChained: true,
    do: async ({ standby: { finishReplay, moveSiteName }, engine, endpoint, record }) => {
      const { nodeId } = chosen.result;
      const replayed = await finishReplay(nodeId, replayOf(standby));
      // A failover then finishes the switch, except for the name.
      if (replayed.failsWith !== undefined) return moveSiteName(standby.sourceId).then(() => replayed);
      const told = await engine.promoteSuccessor(nodeId, followersOf(cluster, nodeId));
      if (standby.stopAt !== undefined) await record(...othersThan(cluster, nodeId).map((id) => ({ type: 'NodeFenced' as const, nodeId: id })));
      await endpoint.routeEndpoint({ writesTo: nodeId });
      return told;
    },
  });
};

/** As after a failover. */
export const attachOthers = ({ cluster, forwardStep }: Given, chosen: Chosen): void => {
  forwardStep('publish', {
    title: 'Point the other nodes at the new primary, and route reads to them.',
    nodes: cluster.nodes,
    deadline: '5m',
    do: async ({ engine, endpoint, record }) => {
      const { nodeId } = chosen.result;
      const followers = followersOf(cluster, nodeId);
      const { leftOut } = await engine.attachFollowers(nodeId, followers);
      if (followers.length - leftOut.length < cluster.nodes.length - 1)
        await record({ type: 'RepairRequested', cause: 'a node does not follow the new primary' });
      if (cluster.standby?.isSync === true && cluster.nodes.length > 1) await engine.confirmByFollowers(nodeId);
      const told = await endpoint.routeEndpoint();
      return leftOut.length === 0
        ? told
        : { notice: `${namesThat(leftOut, 'is unreachable, and is', 'are unreachable, and are')} not replicating. A repair will retry.` };
    },
    // A repair does the same.
    skippable: true,
  });
  const isLate = (cluster.standby?.stopAt ?? cluster.standby?.delayMs) !== undefined;
  if (traitsOf(cluster.engine).changeCapture === undefined) return;
  forwardStep('adopt-logins', {
    title: `${isLate ? 'Set the present passwords and parameters, and remove' : 'Remove'} the login for change data capture, if there is one.`,
    deadline: '10m',
    do: ({ engine, backups }) => (isLate ? backups.adoptSettings() : engine.disableCapture()),
    skippable: true,
  });
};
