import { expect, it } from '@jest/globals';
import { readConfiguration } from './index.js';

const read = (env: NodeJS.ProcessEnv) => readConfiguration({ HOLDFAST_HOME: '/nonexistent', ...env }, '/nonexistent');
const ON = { HOLDFAST_OTLP: 'logs,metrics', OTEL_EXPORTER_OTLP_ENDPOINT: 'https://collector.test/base/' };

it('sends nothing, and refuses nothing, because of variables that are meant for other programs', () => {
  expect(read({ OTEL_EXPORTER_OTLP_ENDPOINT: 'collector:4317', OTEL_EXPORTER_OTLP_PROTOCOL: 'grpc' }).otlp).toEqual({});
});

it('prefers the variables of a signal, and adds its path only to the common endpoint', () => {
  const ofLogs = { OTEL_EXPORTER_OTLP_LOGS_ENDPOINT: 'http://logs.test/in', OTEL_EXPORTER_OTLP_LOGS_HEADERS: 'key=a=' };
  expect(read({ ...ON, ...ofLogs, OTEL_EXPORTER_OTLP_HEADERS: 'authorization=Bearer%20x, b = c' }).otlp).toMatchObject({
    logs: { url: 'http://logs.test/in', headers: { key: 'a=' }, timeoutMs: 10_000 },
    metrics: { url: 'https://collector.test/base/v1/metrics', headers: { authorization: 'Bearer x', b: 'c' }, intervalMs: 60_000 },
  });
});

it.each([
  ['HOLDFAST_OTLP', 'traces'],
  ['OTEL_EXPORTER_OTLP_ENDPOINT', ''],
  ['OTEL_EXPORTER_OTLP_ENDPOINT', 'https://user:hidden@collector.test'],
  ['OTEL_EXPORTER_OTLP_PROTOCOL', 'grpc'],
  ['OTEL_EXPORTER_OTLP_HEADERS', 'hidden'],
  ['OTEL_EXPORTER_OTLP_HEADERS', 'a=hidden%'],
  ['OTEL_EXPORTER_OTLP_HEADERS', 'a=hidden%0Ab'],
  ['OTEL_EXPORTER_OTLP_TIMEOUT', '10s'],
  ['OTEL_EXPORTER_OTLP_CERTIFICATE', 'ca.pem'],
  ['HOLDFAST_LOGS_PER_CLUSTER', '32'],
  ['HOLDFAST_LOGS_TOTAL', 'much'],
])('refuses %s=%s by its name, without repeating a secret', (name, value) => {
  expect(() => read({ ...ON, [name]: value })).toThrow(new RegExp(`^${name} (?!.*hidden)`));
});
