import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Json } from './api-client.js';
import { condaProgram } from './conda-programs.js';
import { freePort } from './free-ports.js';

export interface Prometheus {
  /** The `data` of an answer of its API. Throws if it refuses, as for an expression that it cannot evaluate. */
  ask(path: string, parameters?: Record<string, string>): Promise<Json>;
  stop(): Promise<void>;
}

/** A real Prometheus on loopback, which scrapes and evaluates each second. */
export const startPrometheus = async (settings: object): Promise<Prometheus> => {
  const prometheus = await condaProgram('prometheus', 'prometheus=2');
  const [folder, address] = [mkdtempSync(join(tmpdir(), 'holdfast-prometheus-')), `127.0.0.1:${await freePort()}`];
  writeFileSync(join(folder, 'prometheus.yml'), JSON.stringify({ global: { scrape_interval: '1s', evaluation_interval: '1s' }, ...settings }));
  const child = spawn(prometheus, [`--web.listen-address=${address}`, '--log.level=error'], { cwd: folder, env: {}, stdio: ['ignore', 'ignore', 'inherit'] });
  const exited = once(child, 'exit');
  return {
    ask: async (path, parameters) => {
      const response = await fetch(`http://${address}/api/v1/${path}?${new URLSearchParams(parameters).toString()}`);
      if (!response.ok) throw new Error(`Prometheus refuses ${path} ${JSON.stringify(parameters)}: ${await response.text()}`);
      return ((await response.json()) as Json).data;
    },
    stop: async () => {
      child.kill('SIGKILL');
      await exited;
      rmSync(folder, { recursive: true, force: true });
    },
  };
};
