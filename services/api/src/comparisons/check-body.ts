// Checks a comparison's body one document at a time. In one piece, 8 MiB could hold a million errors and keep the API busy for many seconds.
import { setImmediate as nextTurn } from 'node:timers/promises';
import type { Fault } from '@holdfast/domain';
import { checkedBy, faultsOf } from '../http/requests.js';
import { FAULTS_MAX, malformed } from '../problems/problem.js';
import { bodyAroundDocuments, clusterDocument, clusterName, comparisonBody, DOCUMENTS_MAX } from './cluster-file.js';
import { isRecord } from './file-values.js';

const checkAround = (body: unknown, ofDocuments: readonly Fault[]): unknown => {
  const { data, error } = bodyAroundDocuments.safeParse(body);
  const faults = [...ofDocuments, ...(error?.issues ?? []).flatMap(faultsOf)];
  if (faults.length > 0) throw malformed(faults);
  return data;
};

const checkBody = async (body: unknown): Promise<unknown> => {
  if (!isRecord(body) || !Array.isArray(body['clusters']) || body['clusters'].length > DOCUMENTS_MAX) return checkAround(body, []);
  const clusters = [...(body['clusters'] as unknown[])];
  const faults: Fault[] = [];
  for (const [at, given] of clusters.entries()) {
    if (faults.length >= FAULTS_MAX) throw malformed(faults, `The documents from clusters.${at} on were not checked.`);
    // The list reports an entry without a value.
    if (given === null) continue;
    await nextTurn();
    const { data, error } = clusterDocument.safeParse(given);
    clusters[at] = data ?? withCleanName(given);
    for (const issue of error?.issues ?? []) faults.push(...faultsOf({ ...issue, path: ['clusters', at, ...issue.path] }));
  }
  return checkAround({ ...body, clusters }, faults);
};

/** A document with errors may still be a duplicate. */
const withCleanName = (given: unknown): object => ({ name: isRecord(given) ? clusterName.safeParse(given['name']).data : undefined });

export const checkedComparisonBody = checkedBy(checkBody, comparisonBody);
