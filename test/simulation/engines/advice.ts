import type { Fields } from '../scenes/scene.js';
import type { Simulation } from '../simulation.js';

type Request = readonly [operation: string, fields: Fields];

/** What a person requests for a finding, provided that a notice or a problem has told them to. */
const ADVICE: readonly { readonly finding: RegExp; readonly told: RegExp; readonly requests: readonly Request[] }[] = [
  { finding: /replication is async/, told: /set-replication \S+ --to async/, requests: [['set-replication', { to: 'async' }]] },
];

export const advisedRequests = ({ store }: Simulation, finding: string): readonly Request[] | undefined =>
  ADVICE.find(
    (advice) => advice.finding.test(finding) && store.all.some(({ type, data }) => type !== 'OperationAccepted' && advice.told.test(JSON.stringify(data))),
  )?.requests;
