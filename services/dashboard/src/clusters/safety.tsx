// The three answers at the top of a cluster's pages.
import { Group, Paper, SimpleGrid, Text } from '@mantine/core';
import type { ReactNode } from 'react';
import type { Cluster, Schemas } from '../api/client.js';
import { useBackups } from '../backups/backups.js';
import { currentStepOf, type Operation } from '../operations/operation.js';
import { useRefusal } from '../parts/controls.js';
import { LOOKS, Time, type Look } from '../parts/format.js';
import { Link } from '../parts/page.js';
import { Loss, LOSS_LOOKS, replayText, type Standby } from './standby.js';

type Safety = Schemas['ClusterSafety'];

interface Answer {
  readonly look: Look;
  readonly word: ReactNode;
  readonly detail: ReactNode;
}

const WRITES: Readonly<Record<Safety['writes']['state'], readonly [Look, string]>> = {
  yes: ['good', 'Yes'],
  'some-shards': ['bad', 'Only to some shards'],
  no: ['bad', 'No'],
  unknown: ['unknown', 'Unknown'],
};

const LOSSES: Readonly<Record<Safety['failoverLoss']['state'], readonly [Look, string]>> = {
  nothing: ['good', 'No acknowledged write'],
  'recent-writes': ['warning', 'The latest writes'],
  'no-copy': ['warning', 'All unreplicated data'],
  unknown: ['unknown', 'Unknown'],
};

/** @param operation the one that holds the cluster, if it is loaded */
export const SafetySummary = ({ cluster, operation }: { cluster: Cluster; operation: Operation | undefined }): ReactNode => {
  const { safety, status, standby } = cluster;
  const refusal = useRefusal('backup.read');
  if (safety === undefined || status === 'deleted') return null;
  return (
    <Paper component="section" aria-label="Data safety" withBorder px="md" py="sm">
      <SimpleGrid component="dl" cols={{ base: 1, sm: 3 }} spacing="lg" verticalSpacing="xs" m={0}>
        {standby === undefined ? (
          <>
            <Item question="Clients can write" {...writesOf(cluster, safety.writes, operation)} />
            <Item question={cluster.peers ? 'A lost node could cost' : 'A failover could lose'} {...lossOf(cluster, safety.failoverLoss, operation)} />
            {refusal === undefined ? <LastBackup cluster={cluster} /> : <Item question="Last backup" look="unknown" word="Not shown" detail={refusal} />}
          </>
        ) : (
          <OfStandby standby={standby} writes={safety.writes} />
        )}
      </SimpleGrid>
    </Paper>
  );
};

/** That a standby refuses writes is as it should be. One that may accept them has not been fenced. */
const OfStandby = ({ standby, writes }: { standby: Standby; writes: Safety['writes'] }): ReactNode => {
  const { loss, stopAt, isRejoining } = standby;
  const isClosed = writes.state === 'no';
  const replay = stopAt === undefined ? 'A delay adds nothing to the loss: each commit is received at once.' : 'It no longer protects the later writes.';
  return (
    <>
      <Item question="Clients can write" look={isClosed ? 'good' : 'bad'} word={isClosed ? 'No, only read' : 'Yes, wrongly'} detail={writes.detail} />
      <Item question="A forced switch would lose" look={LOSS_LOOKS[loss?.state ?? 'unknown']} word={<Loss standby={standby} />} detail={loss?.detail} />
      <Item question="Replay" look={stopAt === undefined && !isRejoining ? 'good' : 'warning'} word={replayText(standby)} detail={replay} />
    </>
  );
};

/** Health checks excuse what an operation does to a node, so its plan is asked too. */
const writesOf = (cluster: Cluster, { state, detail }: Safety['writes'], operation: Operation | undefined): Answer => {
  const [look, word] = WRITES[state];
  if (state === 'no' || cluster.operation === undefined) return { look, word, detail };
  if (operation === undefined) return { look: 'unknown', word: WRITES.unknown[1], detail: 'An operation is running, and may pause writes.' };
  const step = currentStepOf(operation);
  const isPausing = operation.plan.steps.some(({ name, writes }) => name === step?.name && step.attempt > 0 && writes !== 'possible');
  if (!isPausing || operation.endedAt !== undefined) return { look, word, detail };
  if (operation.stuck === undefined) return { look: 'warning', word: 'Paused', detail: 'The current step of the operation pauses writes.' };
  return { look: 'bad', word: 'Paused', detail: 'The operation is stuck at a step that pauses writes. Expect them to fail until it is resolved.' };
};

/** The health of a node that an operation works on stays as it was, so that node does not count as a copy. */
const lossOf = ({ nodes, peers }: Cluster, { state, detail }: Safety['failoverLoss'], operation: Operation | undefined): Answer => {
  if (peers && state === 'recent-writes') return { look: 'waiting', word: 'Depends on the client', detail };
  if (peers && state === 'no-copy') return { look: 'warning', word: 'All of its data', detail };
  const busy = nodes.find(({ id }) => id === operation?.input['nodeId']);
  const isNeeded = busy !== undefined && nodes.filter(({ shard, status }) => shard === busy.shard && status === 'active').length === 2;
  const [look, word] = LOSSES[isNeeded ? 'unknown' : state];
  return { look, word, detail: isNeeded ? `An operation is working on ${busy.name}, one of only two copies.` : detail };
};

const VERIFICATIONS = { none: 'Not verified yet.', proven: 'Verified by a test restore.', failed: 'Its verification failed.', damaged: 'It is damaged.' };

const LastBackup = ({ cluster }: { cluster: Cluster }): ReactNode => {
  const { data, error } = useBackups(cluster.id);
  if (data === undefined) return <Item question="Last backup" look="unknown" word={error === null ? '…' : 'Unknown'} detail={error?.message} />;
  const { items, problem, isScheduled, needsRecoveryFile, restorable } = data;
  const newest = items.find(({ proof }) => proof?.outcome !== 'damaged');
  const until = restorable.at(-1)?.to;
  const warnings = [
    problem && `Backups are failing: ${problem.text}`,
    !isScheduled && 'No backups are scheduled.',
    newest !== items[0] && 'A newer backup is damaged.',
  ].filter(Boolean);
  const state = newest === undefined ? isScheduled && 'The first backup is due.' : VERIFICATIONS[newest.proof?.outcome ?? 'none'];
  const detail = (
    <>
      {[state, ...warnings, data.restoreGives].filter(Boolean).join(' ')}{' '}
      {newest && until !== undefined && until > newest.at && (
        <>
          Restorable up to <Time at={until} exact />.{' '}
        </>
      )}
      {needsRecoveryFile && (
        <Link to={`/clusters/${cluster.name}/backups`} size="xs" underline="always">
          Download the recovery file.
        </Link>
      )}
    </>
  );
  const look =
    problem !== undefined || (newest === undefined && !isScheduled)
      ? 'bad'
      : warnings.length > 0 || newest?.proof?.outcome === 'failed'
        ? 'warning'
        : newest === undefined
          ? 'waiting'
          : 'good';
  return <Item question="Last backup" look={look} word={newest === undefined ? 'Never' : <Time at={newest.at} />} detail={detail} />;
};

const Item = ({ question, look, word, detail }: Answer & { question: string }): ReactNode => {
  const [color, Icon] = LOOKS[look];
  return (
    <div>
      <Text component="dt" size="xs" fw={600} c="dimmed">
        {question}
      </Text>
      <dd style={{ margin: 0 }}>
        <Group gap={6} wrap="nowrap">
          <Icon size={18} color={`var(--mantine-color-${color}-text)`} aria-hidden style={{ flex: 'none' }} />
          <Text size="md" fw={650}>
            {word}
          </Text>
        </Group>
        <Text size="xs" c="dimmed" style={{ overflowWrap: 'anywhere' }}>
          {detail}
        </Text>
      </dd>
    </div>
  );
};
