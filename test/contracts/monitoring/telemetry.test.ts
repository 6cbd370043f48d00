// Sending logs and metrics by OTLP to the real collector, also while it is away. e2e/telemetry has the whole installation.
import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { createServer, type IncomingHttpHeaders } from 'node:http';
import { join } from 'node:path';
import { readConfiguration } from '@holdfast/infra/configuration';
import { exportMetrics } from '@holdfast/infra/monitoring';
import { afterAll, afterEach, beforeAll, expect, it, jest } from '@jest/globals';
import { Counter, Gauge, Histogram, Registry } from 'prom-client';
import { GO_MS } from '../../support/go-module.js';
import { holdsSoon } from '../../support/holds-soon.js';
import { attributesOf, OtelCollector } from '../../support/otel-collector.js';
import { PASSWORD } from '../api/api.harness.js';
import { ERROR, LogScene, type LoggingNode } from './logs.scene.js';

jest.setTimeout(120_000);

let scene: LogScene;
let collector: OtelCollector;
let node: LoggingNode;
let env: NodeJS.ProcessEnv;

beforeAll(async () => {
  collector = await OtelCollector.install();
  scene = await LogScene.open();
  node = (await scene.deploy('shop'))[0]!;
  const headers = { OTEL_EXPORTER_OTLP_HEADERS: 'authorization=Bearer%20hidden', OTEL_RESOURCE_ATTRIBUTES: 'site=east' };
  env = { HOLDFAST_OTLP: 'logs,metrics', OTEL_EXPORTER_OTLP_ENDPOINT: `http://127.0.0.1:${collector.port}`, ...headers };
}, GO_MS);
afterEach(async () => {
  await scene.stopWorkers();
  await collector.stop();
  expect(scene.api.log.join()).not.toContain('hidden');
});
afterAll(() => Promise.all([scene?.close(), collector?.remove()]));

const texts = (part: string): string[] => collector.logs().flatMap(({ text }) => (text.includes(part) ? [text] : []));
const alertsAre = (expected: object[]): Promise<void> => holdsSoon(async () => expect((await scene.api.get('/alerts')).body.items).toMatchObject(expected));

it('sends each line once with two workers, masked, with its time, level and node, over TLS with a client certificate', async () => {
  const [cert, key] = ['cert.pem', 'key.pem'].map((name) => join(collector.folder, name)) as [string, string];
  const subject = ['-subj', '/CN=collector', '-addext', 'subjectAltName=IP:127.0.0.1'];
  execFileSync('openssl', ['req', '-x509', '-newkey', 'ed25519', '-nodes', '-keyout', key, '-out', cert, ...subject], { stdio: 'pipe' });
  await collector.start({ tls: { cert_file: cert, key_file: key, client_ca_file: cert } });
  const secure = {
    ...{ ...env, OTEL_EXPORTER_OTLP_ENDPOINT: `https://127.0.0.1:${collector.port}`, OTEL_EXPORTER_OTLP_COMPRESSION: 'gzip' },
    ...{ OTEL_EXPORTER_OTLP_CERTIFICATE: cert, OTEL_EXPORTER_OTLP_CLIENT_CERTIFICATE: cert, OTEL_EXPORTER_OTLP_CLIENT_KEY: key },
  };
  node.write(`${ERROR}<b>\0${PASSWORD}`);
  scene.startWorker(secure);
  scene.startWorker(secure);
  await holdsSoon(async () => expect(collector.logs()).toHaveLength(1));
  expect(collector.logs()[0]).toMatchObject({
    text: `${ERROR}<b>***`,
    resource: { 'service.name': 'postgresql', 'holdfast.project': 'default', 'holdfast.cluster': 'shop', 'holdfast.node': node.name, site: 'east' },
    record: { timeUnixNano: `${Date.parse('2020-01-01T12:00:00Z')}000000`, severityText: 'ERROR', severityNumber: 17 },
  });
  const lines = Array.from({ length: 3000 }, (_, at) => `many ${at}`);
  node.write(...lines);
  await holdsSoon(async () => expect(texts('many')).toEqual(lines));
});

it('reports a collector that hangs or refuses, goes on collecting, and sends the lines when it is back', async () => {
  const seen: IncomingHttpHeaders[] = [];
  const standIn = createServer((request, response) => void (seen.push(request.headers) > 1 && response.writeHead(401).end('hidden')));
  await once(standIn.listen(collector.port, '127.0.0.1'), 'listening');
  try {
    scene.startWorker({ ...env, OTEL_EXPORTER_OTLP_TIMEOUT: '1000' });
    node.write('away 1');
    await alertsAre([{ rule: 'otlp-export', evidence: expect.stringContaining('did not answer within 1000 ms') }]);
    node.write('away 2');
    await holdsSoon(async () => expect(await scene.texts('shop', 'contains=away')).toHaveLength(2));
    await holdsSoon(async () => expect(scene.api.log.join()).toContain('answers with status 401'));
    expect(seen[0]).toMatchObject({ authorization: 'Bearer hidden' });
  } finally {
    standIn.closeAllConnections();
    await once(standIn.close(), 'close');
  }
  await collector.start();
  await holdsSoon(async () => expect(texts('away')).toEqual(['away 1', 'away 2']), 60_000);
  await alertsAre([]);
});

it('keeps its alert although another worker ends it, and a new worker ends it without a line to send', async () => {
  const stop = scene.startWorker(env);
  node.write('stuck');
  await alertsAre([{ rule: 'otlp-export' }]);
  const [{ id }] = (await scene.api.get('/alerts')).body.items;
  await scene.startWorker()();
  await alertsAre([{ rule: 'otlp-export', id: expect.not.stringContaining(id) }]);
  await stop();
  await scene.api.store.pool.query('update node_health.log_sources set sent_id = last_id');
  await collector.start();
  scene.startWorker(env);
  await alertsAre([]);
});

it('says how many lines reached the limit of size while nothing was sent', async () => {
  const stop = scene.startWorker({ HOLDFAST_LOGS_PER_CLUSTER: '1MiB' });
  node.write(...Array.from({ length: 5000 }, (_, at) => `late ${at}`));
  await holdsSoon(async () => expect(await scene.texts('shop', 'contains=late+4999')).toHaveLength(1));
  await stop();
  const kept = await scene.texts('shop');
  await collector.start();
  scene.startWorker(env);
  await holdsSoon(async () => expect(texts('late')).toEqual(kept));
  expect(texts('were not sent')).toEqual([expect.stringContaining(`holdfast: ${(5000 - kept.length).toLocaleString('en')} lines`)]);
});

it('sends gauges, counters and histograms with their values, and reports when it cannot', async () => {
  const registers = [new Registry()];
  const gauge = new Gauge({ name: 'loss', help: 'Lost.', labelNames: ['cluster'], registers });
  for (let at = 0; at < 2500; at += 1) gauge.set({ cluster: `"${at}\\\n}` }, at || Infinity);
  new Counter({ name: 'ended_total', help: 'Ended.', registers }).inc(3);
  const histogram = new Histogram({ name: 'seconds', help: 'Took.', buckets: [1, 2], registers });
  for (const value of [0.5, 1.5, 1.5, 9]) histogram.observe(value);
  const [stopping, outages] = [new AbortController(), [] as (string | undefined)[]];
  const { otlp } = readConfiguration({ ...env, HOLDFAST_HOME: '/nonexistent', OTEL_METRIC_EXPORT_INTERVAL: '1000' }, '/nonexistent');
  const reporting = { logger: scene.api.dependencies.logger, outageMs: 0, onOutage: async (problem?: string) => void outages.push(problem) };
  const exporting = exportMetrics(otlp, { service: 'api', metrics: () => registers[0]!.metrics(), ...reporting }, stopping.signal);
  try {
    await holdsSoon(async () => expect(outages[0]).toContain('ECONNREFUSED'));
    await collector.start();
    await holdsSoon(async () => expect([outages.at(-1), collector.metrics().length >= 4]).toEqual([undefined, true]));
  } finally {
    stopping.abort();
    await exporting;
  }
  const [first, second, counter, buckets] = collector.metrics().map(({ metric }) => metric);
  const points = [...first!.gauge.dataPoints, ...second!.gauge.dataPoints];
  expect([points.length, attributesOf(points[0]), points[0]!.asDouble, points[2499]!.asDouble]).toEqual([2500, { cluster: '"0\\\n}' }, 'Infinity', 2499]);
  expect(counter).toMatchObject({ name: 'ended_total', description: 'Ended.', sum: { isMonotonic: true, dataPoints: [{ asDouble: 3 }] } });
  expect(buckets!.histogram.dataPoints).toMatchObject([{ count: '4', sum: 12.5, explicitBounds: [1, 2], bucketCounts: ['1', '2', '1'] }]);
});
