/** The progress and bookkeeping of operations, which the audit log can hide. Failed and skipped steps are not among them: people need to see those. */
export const INTERNAL_TYPES = [
  ...['StepStarted', 'StepCompleted', 'UndoStarted', 'StepUndone', 'PointOfNoReturnPassed', 'FencingTokenRaised', 'RunnerChanged'],
  ...['NodeReserved', 'NodeReleased', 'NodeProvisioned', 'NodeConfigured', 'NodeCertified', 'NodeTuned', 'NodeReturning', 'ControlPlaneBackedUp'],
  ...['EndpointChosen', 'EndpointProvisioned', 'EndpointRouted', 'HostReserved', 'HostReservationEnded', 'BackupStarted', 'RetentionDayCounted'],
  'SourceFollowed',
];
