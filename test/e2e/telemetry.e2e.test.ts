// What a running installation exports: to a real Prometheus with the shipped rules and dashboard, and to the real OpenTelemetry Collector.
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { NodeSamples } from '@holdfast/infra/read-models';
import { afterAll, beforeAll, expect, it, jest } from '@jest/globals';
import type { Json } from '../support/api-client.js';
import { GO_MS } from '../support/go-module.js';
import { holdsSoon } from '../support/holds-soon.js';
import { attributesOf, OtelCollector } from '../support/otel-collector.js';
import { startPrometheus, type Prometheus } from '../support/prometheus-server.js';
import { REPOSITORY_ROOT } from '../support/repository-root.js';
import { TestStack } from '../support/test-stack.js';

jest.setTimeout(180_000);

const RULES = join(REPOSITORY_ROOT, 'deploy/prometheus/holdfast.rules.yml');
const DASHBOARD: Json = JSON.parse(readFileSync(join(REPOSITORY_ROOT, 'deploy/grafana/holdfast.json'), 'utf8'));
const SOON_MS = 90_000;

let stack: TestStack;
let collector: OtelCollector;
let prometheus: Prometheus;
let hosts: Record<'api' | 'worker' | 'projector', string>;

/** Outside the default project, series have the label `project`. */
const holdfast = async (line: string): Promise<string> => {
  const { exitCode, stdout, stderr } = await stack.cliWith({ HOLDFAST_PROJECT: 'sales' }, ...line.split(' '));
  if (exitCode !== 0) throw new Error(`${line}: ${stdout}${stderr}`);
  return stdout;
};

beforeAll(async () => {
  collector = await OtelCollector.install();
  await collector.start();
  const otlp = { HOLDFAST_OTLP: 'logs,metrics', OTEL_EXPORTER_OTLP_ENDPOINT: `http://127.0.0.1:${collector.port}`, OTEL_METRIC_EXPORT_INTERVAL: '5000' };
  stack = await TestStack.start({ ...otlp, HOLDFAST_DEFAULT_BACKUPS: 'yes' });
  const hostOf = (part: string): string => new URL(JSON.parse(readFileSync(join(stack.configuration.home, 'run', `${part}.monitoring.json`), 'utf8')).url).host;
  hosts = { api: new URL(stack.api.url).host, worker: hostOf('worker'), projector: hostOf('projector') };
  prometheus = await startPrometheus({
    rule_files: [RULES],
    scrape_configs: [
      { job_name: 'holdfast-api', authorization: { credentials_file: stack.configuration.tokenFile }, static_configs: [{ targets: [hosts.api] }] },
      { job_name: 'holdfast-workers', static_configs: [{ targets: [hosts.worker, hosts.projector] }] },
    ],
  });
  await stack.api.post('/projects', { name: 'sales' });
  await holdfast('clusters deploy east --engine postgresql --version 18 --provider local --nodes 2 --wait');
  await holdfast('standbys create east --name west --nodes 1 --wait');
}, GO_MS);
afterAll(() => Promise.all([prometheus?.stop(), collector?.remove(), stack?.stop()]));

const seriesOf = async (query: string): Promise<Json> => (await prometheus.ask('query', { query })).result;
const rules = async (): Promise<Json[]> => (await prometheus.ask('rules')).groups.flatMap((group) => [...group.rules]);

/** What an expression and its texts name that no series has: a metric, a label or a label's value. */
const unknownIn = async (expression: string, texts: string): Promise<string[]> => {
  const grouped = [...expression.matchAll(/\bby ?\(([^)]*)\)/g)].map(([, names]) => names!.split(/, */));
  const shown = [...texts.matchAll(/\{\{ ?(?:\$labels\.)?(\w+) ?\}\}/g)].map(([, name]) => name!);
  const unknown = shown.filter((name) => grouped.some((names) => !names.includes(name))).map((name) => `${name} is shown, but not grouped by`);
  const selectors = [...expression.matchAll(/\b(?:holdfast_\w+|up)\b(?:\{[^}]*\})?/g)].map(([selector]) => selector);
  for (const selector of selectors) {
    // An excluded value must exist too, or a misspelling would exclude nothing.
    const series = await seriesOf(selector.replaceAll('!=', '='));
    if (series.length === 0) unknown.push(selector);
    for (const name of [...grouped.flat(), ...shown]) if (series.some(({ metric }) => metric[name] === undefined)) unknown.push(`${name} of ${selector}`);
  }
  return selectors.length === 0 ? [expression] : unknown;
};

it('every rule can be evaluated, and names only metrics, labels and values that exist', async () => {
  await holdsSoon(async () => {
    const loaded = await rules();
    expect(loaded).toHaveLength(readFileSync(RULES, 'utf8').match(/- alert:/g)!.length);
    for (const { name, health, query, annotations } of loaded) {
      expect({ name, health, unknown: await unknownIn(query, annotations.summary) }).toEqual({ name, health: 'ok', unknown: [] });
    }
  }, SOON_MS);
  const misspelt = 'max by (cluster, projekt) (holdfast_cluster_health{health!="fine"} + holdfast_backup_failing)';
  expect(await unknownIn(misspelt, '')).toEqual(['holdfast_cluster_health{health!="fine"}', 'projekt of holdfast_backup_failing']);
});

it('every panel of the Grafana dashboard has data, with the labels of its legend', async () => {
  const { id: clusterId, nodes } = JSON.parse(await holdfast('clusters show west --json'));
  // Only a group of MySQL or MariaDB reports this. The sample lies ahead, so that the worker's do not replace it.
  const at = new Date(Date.now() + 3_600_000).toISOString();
  await new NodeSamples(stack.store.pool).save([{ clusterId, nodeId: nodes[0].id, at, values: { lagTransactions: 1 } }]);
  const [, metric, label] = /^label_values\((\w+), (\w+)\)$/.exec(DASHBOARD.templating.list[1]!.query)!;
  await holdsSoon(async () => {
    expect(await prometheus.ask(`label/${label}/values`, { 'match[]': metric! })).toEqual(['east', 'west']);
    for (const { title, targets } of DASHBOARD.panels) {
      for (const { expr, legendFormat } of targets) {
        const query = expr.replaceAll('$cluster', 'east|west');
        const found = { title, unknown: await unknownIn(query, legendFormat), hasData: (await seriesOf(query)).length > 0 };
        expect(found).toEqual({ title, unknown: [], hasData: true });
      }
    }
  }, SOON_MS);
});

it('the collector gets the metrics of each service', () =>
  holdsSoon(async () => {
    const received = collector.metrics();
    const senders = (name: string): unknown[] => [
      ...new Set(received.filter(({ metric }) => metric.name === name).map(({ resource }) => resource['service.name'])),
    ];
    expect(senders('holdfast_dependency_up').sort()).toEqual(['holdfast-api', 'holdfast-projector', 'holdfast-worker']);
    expect(senders('holdfast_watcher_probe_duration_seconds')).toEqual(['holdfast-worker']);
    const disks = received.findLast(({ metric }) => metric.name === 'holdfast_node_disk_total_bytes')?.metric.gauge.dataPoints;
    expect(disks?.map(attributesOf)).toContainEqual({ project: 'sales', cluster: 'east', node: expect.any(String) });
  }));

it('the log of a deleted cluster is found by the command line, and has reached the collector', async () => {
  const [{ name: node }] = JSON.parse(await holdfast('clusters show west --json')).nodes;
  const started = 'ready to accept read-only connections';
  await holdsSoon(async () => expect(await holdfast('clusters logs west')).toContain(started));
  await holdfast('clusters delete west --confirm west --wait');
  expect(await holdfast(`clusters logs west --node ${node} --since 1h --contains READ-ONLY`)).toMatch(new RegExp(`^\\S+ {2}${node} {2}.*${started}$`, 'm'));
  await holdsSoon(async () => {
    const ofWest = collector.logs().filter(({ resource }) => resource['holdfast.node'] === node);
    expect(ofWest.map(({ text }) => text)).toContainEqual(expect.stringContaining(started));
  });
});

it('a rule notices a service that is down', async () => {
  await stack.stopPart('projector');
  await holdsSoon(async () => {
    const { alerts } = (await rules()).find(({ name }) => name === 'HoldfastServiceDown')!;
    expect(alerts).toMatchObject([{ annotations: { summary: `${hosts.projector} of holdfast-workers does not answer.` } }]);
  });
});
