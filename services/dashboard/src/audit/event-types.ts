import FACT_TYPES from '../api/fact-types.generated.json';
import { inWords } from '../parts/format.js';

/** The progress and bookkeeping of operations. Failed and skipped steps are not among them: people need to see those. */
export const INTERNAL_TYPES = [
  ...['StepStarted', 'StepCompleted', 'UndoStarted', 'StepUndone', 'PointOfNoReturnPassed', 'FencingTokenRaised', 'RunnerChanged'],
  ...['NodeReserved', 'NodeReleased', 'NodeProvisioned', 'NodeConfigured', 'NodeCertified', 'NodeTuned', 'NodeReturning', 'ControlPlaneBackedUp'],
  ...['EndpointChosen', 'EndpointProvisioned', 'EndpointRouted', 'HostReserved', 'HostReservationEnded', 'BackupStarted', 'RetentionDayCounted'],
  'SourceFollowed',
];

export const TYPE_OPTIONS = FACT_TYPES.map((value) => ({ value, label: inWords(value).replace(/^Dns/, 'DNS') }));
