import type { EventStore } from '@holdfast/domain';
import { reportOwnAlert } from './own-alerts.js';

const CONSEQUENCES = {
  logs: 'Lines wait in Holdfast until they reach its limit of size or age.',
  metrics: 'The metrics of this time are lost.',
};

/** Returns a function that raises the alert on sending a signal by OTLP, or resolves it if there is no problem. */
export const reportExport =
  (store: EventStore, signal: keyof typeof CONSEQUENCES) =>
  (problem: string | undefined): Promise<void> => {
    const title = `its ${signal} do not reach the OpenTelemetry collector`;
    const advice = `${CONSEQUENCES[signal]} Check the collector, and the workers' OTEL_EXPORTER_OTLP_* variables.`;
    const found = problem === undefined ? undefined : ({ rule: 'otlp-export', title, evidence: problem, advice, command: './holdfast logs worker' } as const);
    return reportOwnAlert(store, `otlp:${signal}`, found, new Date());
  };
