import { spawn } from 'node:child_process';
import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { connect } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { installFolder } from '@holdfast/infra/toolchain';
import { toolsDirectory } from '../contracts/machines/machine.local-harness.js';
import type { Json } from './api-client.js';
import { freePort } from './free-ports.js';
import { prepareGo } from './go-module.js';
import { holdsSoon } from './holds-soon.js';
import { REPOSITORY_ROOT } from './repository-root.js';

const MODULE = join(REPOSITORY_ROOT, 'test', 'support', 'otel-collector');

type Attributes = Readonly<Record<string, string>>;

/** The real OpenTelemetry Collector on loopback. It writes what it receives to files, and has no telemetry of its own. */
export class OtelCollector {
  private end: (() => Promise<unknown>) | undefined;

  private constructor(
    private readonly program: string,
    readonly folder: string,
    readonly port: number,
  ) {}

  /** Builds the program if the tools lack it. Does not start it. */
  static async install(): Promise<OtelCollector> {
    const sources = ['go.mod', 'main.go'].map((name) => readFileSync(join(MODULE, name), 'utf8')).join();
    const tools = join(toolsDirectory, `otelcol-${createHash('sha256').update(sources).digest('hex').slice(0, 12)}`);
    await installFolder(tools, 'otelcol', async (made) => {
      const go = await prepareGo(MODULE);
      // Without optimisation, it is compiled much sooner.
      const built = await go([
        'go',
        'build',
        '-buildvcs=false',
        '-trimpath',
        '-gcflags=all=-N -l -dwarf=false',
        '-ldflags=-s -w',
        '-o',
        join(made, 'otelcol'),
        '.',
      ]);
      if (built.exitCode !== 0) throw new Error(`The OpenTelemetry Collector could not be built: ${built.text}`);
    });
    return new OtelCollector(join(tools, 'otelcol'), mkdtempSync(join(tmpdir(), 'holdfast-otelcol-')), await freePort());
  }

  /** @param http further settings of the receiver's HTTP server */
  async start(http: object = {}): Promise<void> {
    const signals = ['logs', 'metrics'];
    const settings = {
      receivers: { otlp: { protocols: { http: { endpoint: `127.0.0.1:${this.port}`, ...http } } } },
      exporters: Object.fromEntries(signals.map((name) => [`file/${name}`, { path: join(this.folder, name), append: true, flush_interval: '100ms' }])),
      service: {
        telemetry: { metrics: { level: 'none' }, logs: { level: 'fatal' } },
        pipelines: Object.fromEntries(signals.map((name) => [name, { receivers: ['otlp'], exporters: [`file/${name}`] }])),
      },
    };
    writeFileSync(join(this.folder, 'settings.yaml'), JSON.stringify(settings));
    const child = spawn(this.program, ['--config', `file:${join(this.folder, 'settings.yaml')}`], { env: {}, stdio: ['ignore', 'ignore', 'inherit'] });
    const exited = once(child, 'exit');
    this.end = () => (child.kill('SIGTERM'), exited);
    await holdsSoon(async () => {
      if (child.exitCode !== null) return;
      const socket = connect(this.port, '127.0.0.1');
      await once(socket, 'connect').finally(() => socket.destroy());
    });
    if (child.exitCode !== null) throw new Error(`The OpenTelemetry Collector has exited with ${child.exitCode}.`);
  }

  async stop(): Promise<void> {
    await this.end?.();
    this.end = undefined;
  }

  async remove(): Promise<void> {
    await this.stop();
    rmSync(this.folder, { recursive: true, force: true });
  }

  logs(): { resource: Attributes; text: string; record: Json }[] {
    return this.received('logs', 'resourceLogs').flatMap(({ resource, scopeLogs }) =>
      scopeLogs.flatMap(({ logRecords }) => logRecords.map((record) => ({ resource: attributesOf(resource), text: record.body.stringValue, record }))),
    );
  }

  metrics(): { resource: Attributes; metric: Json }[] {
    return this.received('metrics', 'resourceMetrics').flatMap(({ resource, scopeMetrics }) =>
      scopeMetrics.flatMap(({ metrics }) => metrics.map((metric) => ({ resource: attributesOf(resource), metric }))),
    );
  }

  private received(signal: string, member: string): Json[] {
    const lines = existsSync(join(this.folder, signal)) ? readFileSync(join(this.folder, signal), 'utf8').split('\n').slice(0, -1) : [];
    return lines.flatMap((line) => JSON.parse(line)[member]);
  }
}

export const attributesOf = ({ attributes }: Json): Attributes => Object.fromEntries((attributes ?? []).map(({ key, value }) => [key, value.stringValue]));
