// The background process of the benchmark `fleet`.
import { PostgresEventStore } from '@holdfast/infra/event-store-postgres';
import { pino } from 'pino';
import { linkToWorker } from '../../services/worker/src/background/background-link.js';
import { BACKGROUND_CONNECTIONS } from '../../services/worker/src/wiring.js';
import { peakMemoryMb, startKeepers } from './fleet-keepers.js';

const { progress } = startKeepers(
  PostgresEventStore.connect(String(process.env['HOLDFAST_EVENT_STORE_URL']), BACKGROUND_CONNECTIONS),
  new AbortController().signal,
);
const report = async (): Promise<string> => {
  const { userCPUTime, systemCPUTime } = process.resourceUsage();
  return JSON.stringify({ ...progress, processorMs: (userCPUTime + systemCPUTime) / 1000, peakMb: peakMemoryMb() });
};
linkToWorker({ progress: report }, {}, pino());
