import { createHash } from 'node:crypto';
import type { components } from '@holdfast/client';
import type { HoldfastApi } from '../client/holdfast-api.js';
import { CliFailure } from '../problem.js';
import { faultAt, type WantedCluster } from './cluster-files.js';
import { invalidFiles, type FileFault } from './file-faults.js';

export type Comparison = components['schemas']['Comparison'];
export type Change = Comparison['changes'][number];
export type Consent = components['schemas']['Consent'];

export const CONSENT_FLAGS: Readonly<Record<Consent, string>> = {
  downtime: '--allow-downtime',
  'data-loss': '--allow-data-loss',
  lockout: '--allow-lockout',
  preview: '--preview',
  superuser: '--allow-superuser',
};

export interface Compared {
  readonly wanted: WantedCluster;
  readonly comparison: Comparison;
}

/** Fewer than the API takes, so that one request ends well within the client's time limit. */
const BATCH_CLUSTERS_MAX = 250;
/** Well below the 8 MiB that a comparison takes, for the same reason. */
const BATCH_BYTES_MAX = 1_000_000;

/** Compares any number of clusters, in their order. Throws CliFailure, with the places of all fields that the API finds malformed. */
export const compare = async (api: HoldfastApi, clusters: readonly WantedCluster[], allow: readonly Consent[]): Promise<Compared[]> => {
  const compared: Compared[] = [];
  const faults: FileFault[] = [];
  for (const batch of batchesOf(clusters)) {
    try {
      const items = await compareBatch(api, batch, allow);
      compared.push(...batch.map((wanted, index) => ({ wanted, comparison: items[index] as Comparison })));
    } catch (failure) {
      const placed = failure instanceof CliFailure ? faultsOf(failure, batch) : [];
      if (placed.length === 0) throw failure;
      faults.push(...placed);
    }
  }
  if (faults.length > 0) throw invalidFiles(faults);
  return compared;
};

/** Halves a batch that has more changes than the API plans in one request. */
const compareBatch = async (api: HoldfastApi, batch: readonly WantedCluster[], allow: readonly Consent[]): Promise<Comparison[]> => {
  try {
    return (await api.send<{ items: Comparison[] }>('POST', '/v1/comparisons', { clusters: batch.map(({ document }) => document), allow })).items;
  } catch (failure) {
    if (!(failure instanceof CliFailure) || failure.problem.code !== 'too-many-changes' || batch.length === 1) throw failure;
    const half = Math.ceil(batch.length / 2);
    return [...(await compareBatch(api, batch.slice(0, half), allow)), ...(await compareBatch(api, batch.slice(half), allow))];
  }
};

const batchesOf = (clusters: readonly WantedCluster[]): WantedCluster[][] => {
  const batches: WantedCluster[][] = [];
  let bytes = 0;
  for (const cluster of clusters) {
    const size = Buffer.byteLength(JSON.stringify(cluster.document)) + 1;
    if (size > BATCH_BYTES_MAX) throw invalidFiles([{ ...cluster.placeOf(''), code: 'too-big', detail: 'This cluster takes more than 1 MB as JSON.' }]);
    const last = batches.at(-1);
    if (last !== undefined && last.length < BATCH_CLUSTERS_MAX && bytes + size <= BATCH_BYTES_MAX) {
      last.push(cluster);
      bytes += size;
    } else {
      batches.push([cluster]);
      bytes = size;
    }
  }
  return batches;
};

const faultsOf = ({ problem }: CliFailure, batch: readonly WantedCluster[]): FileFault[] =>
  (problem.errors ?? []).flatMap(({ field = '', code = problem.code, detail }) => {
    const [, index, rest = ''] = /^clusters\.(\d+)(?:\.(.*))?$/s.exec(field) ?? [];
    const cluster = batch[Number(index)];
    return cluster === undefined ? [] : [faultAt(cluster, { field: rest, code, detail })];
  });

export const refusalsOf = ({ wanted, comparison }: Compared): FileFault[] =>
  comparison.refusals.map(({ field, code, detail, consent, retryable }) => {
    const flag = consent && CONSENT_FLAGS[consent];
    return { ...faultAt(wanted, { field, code, detail: flag === undefined ? detail : `${detail} Add: ${flag}` }), ...(retryable && { retryable }) };
  });

/** Covers the clusters' order, which is the order of their changes. Not the files' names, comments or layout, nor what happens to an unchanged cluster. */
export const planHashOf = (compared: readonly Compared[]): string =>
  digestOf(compared.map(({ comparison: { name, result, hash } }) => [name, result === 'unchanged' ? result : hash]));

export const digestOf = (value: unknown): string => createHash('sha256').update(JSON.stringify(value)).digest('hex');
