import { topOf, type LoadKind, type LoadSubject } from '@holdfast/domain';
import { subjectId, WHOLE_CLUSTER, type LoadHistory } from '@holdfast/infra/read-models';

/** Stores one minute of a cluster as the collector does. */
export const saveLoad = (
  history: LoadHistory,
  of: { readonly clusterId: string; readonly kind: LoadKind; readonly at: Date; readonly notes?: readonly string[] },
  measured: readonly (readonly [LoadSubject, ...amounts: number[]])[],
): Promise<void> => {
  const entries = measured.map(([subject, ...amounts]) => ({ id: subjectId(subject), amounts }));
  return history.save({
    ...of,
    steps: new Map([[WHOLE_CLUSTER, { seconds: 60, entries: topOf(of.kind, entries), notes: of.notes ?? [] }]]),
    subjects: new Map(measured.map(([subject]) => [subjectId(subject), subject])),
  });
};
