// The ports of the parts that `up` starts. scripts/generate-ports.mjs writes them into the manual.
import type { KnownPort } from '@holdfast/domain';
import type { PartName } from './part.js';
import type { StackPorts } from './stack-places.js';

const monitoring = (port: number | undefined): KnownPort => ({
  ports: port === undefined || port === 0 ? 'free' : [port],
  purpose: 'health and metrics',
  from: 'loopback, or as `HOLDFAST_MONITORING_ADDRESS` says',
  login: 'none',
});

export const portsOfParts = ({ api, temporal, temporalUi, eventStore }: StackPorts, monitoringPort?: number): Record<PartName, readonly KnownPort[]> => ({
  api: [{ ports: [api], purpose: 'API and dashboard', from: 'loopback, or as `HOLDFAST_API_HOST` says', login: 'a token or session; no TLS' }],
  temporal: [
    { ports: [temporal], purpose: "Temporal's frontend", from: 'loopback', login: 'none; payloads are signed' },
    { ports: [temporalUi], purpose: "Temporal's web UI", from: 'loopback', login: 'none' },
    { ports: 'free', purpose: "Temporal's internal services and metrics", from: 'loopback', login: 'none' },
  ],
  'event-store': [{ ports: [eventStore], purpose: "Holdfast's database", from: 'loopback', login: 'a password' }],
  worker: [monitoring(monitoringPort)],
  projector: [monitoring(monitoringPort)],
});
