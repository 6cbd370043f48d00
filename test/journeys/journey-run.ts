import { cpSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { stripVTControlCharacters } from 'node:util';
import { expect } from '@jest/globals';
import { findSoftware } from '@holdfast/engines/programs';
import { subjectOf } from '../peers/subjects.js';
import { REPOSITORY_ROOT } from '../support/repository-root.js';
import { SecretSearch } from '../support/secret-search.js';
import { isOfPeers, type Chapter } from './chapter.js';
import { deploy, putInUse } from './chapters/beginning.js';
import { differences } from './differences.js';
import { Life } from './life.js';
import { NAME, Operator } from './operator.js';
import { startSite } from './site.js';
import { killsIn, type Journey } from './table.js';
import { WorkerKills } from './kills/worker-kills.js';

const LASTING = 'at the end';
const PROCESS_LIST_MS = 2_000;

const tell = (line: string): void => void process.stderr.write(`${new Date().toISOString().slice(11, 19)} ${line}\n`);

/** Runs chapters on one cluster. After a chapter that has thrown or has left the cluster changed, the next gets a new installation. */
export class JourneyRun {
  private readonly kills = new WorkerKills(tell);
  private readonly stops: (() => Promise<unknown>)[] = [];
  private life: Life | undefined;

  constructor(private readonly journey: Journey) {}

  start(): Promise<void> {
    return this.kills.listen();
  }

  async stop(): Promise<void> {
    tell(`The worker was killed in ${this.kills.killed.size} distinct steps.`);
    await this.discard().finally(() => this.kills.close());
  }

  /** Returns all that was wrong, a line each. */
  async findingsOf(chapter: Chapter): Promise<string[]> {
    tell(chapter.name);
    const errors: string[] = [];
    try {
      await this.run(await this.prepare(chapter), chapter);
    } catch (problem) {
      errors.push(stripVTControlCharacters(String((problem as Error).stack ?? problem)));
    }
    const findings = [...(this.life?.findings.splice(0) ?? []), ...errors];
    for (const finding of findings) tell(`  ! ${finding}`);
    if (errors.length === 0 && findings.some((finding) => finding.startsWith(LASTING))) await this.discard();
    if (errors.length > 0) await this.keepEvidence(chapter).finally(() => this.discard());
    return findings;
  }

  private async run(life: Life, chapter: Chapter): Promise<void> {
    const { needs, run } = chapter;
    await (killsIn(this.journey, chapter) ? this.kills.during(life.stack, () => run(life)) : run(life));
    if (needs !== undefined) return;
    await life.expectWhole();
    const before = life.inventory;
    life.inventory = await life.takeInventory();
    life.findings.push(...differences(before, life.inventory, life.dropped).map((line) => `${LASTING}: ${line}`));
    expect({ stray: await life.site.strayMachines((await life.cluster()).nodes) }).toEqual({ stray: [] });
  }

  private async prepare({ needs }: Chapter): Promise<Life> {
    const life = (this.life ??= await this.install());
    if (needs === 'nothing') return life;
    if (life.stage === 'nothing') await deploy(life);
    if (life.stage === 'empty' && needs !== 'empty-cluster') await putInUse(life);
    return life;
  }

  private async install(): Promise<Life> {
    // Loading ClickHouse's client tells the installation where its stand-in is.
    if (isOfPeers(this.journey)) await subjectOf(this.journey.engine);
    const site = await startSite(this.journey, (stop) => this.stops.push(stop));
    // Else they are installed within the request that configures the repository, which can outlast its time limit.
    for (const tool of ['age', this.journey.repository === 'borg' ? 'borg' : 'rclone']) await findSoftware(tool, 'any', site.stack.configuration.tools);
    const secrets = await SecretSearch.start(site.stack, PROCESS_LIST_MS);
    this.stops.push(async () => secrets.stop());
    const life = new Life(this.journey, site, new Operator(site.stack, this.kills, tell), secrets);
    this.stops.push(() => Promise.all([life.capture, ...life.writers].map((client) => client.stop())));
    return life;
  }

  private async keepEvidence({ name }: Chapter): Promise<void> {
    if (this.life === undefined) return;
    const { api, configuration, store } = this.life.stack;
    const folder = join(REPOSITORY_ROOT, 'tmp', 'journeys', `${this.journey.name}-${name}`);
    rmSync(folder, { recursive: true, force: true });
    cpSync(join(configuration.home, 'log'), folder, { recursive: true });
    const { rows } = await store.pool.query('select at, type, data from event_store.events order by at');
    writeFileSync(join(folder, 'events.jsonl'), rows.map((row) => JSON.stringify(row)).join('\n'));
    const keep = async (file: string, path: string): Promise<void> => {
      const answer = await api.get(path).then(({ body }) => body, String);
      writeFileSync(join(folder, `${file}.json`), JSON.stringify(answer, undefined, 1));
    };
    const { nodes = [], aside, operation } = (await api.get(`/clusters/${NAME}`)).body;
    // With its progress, which no event has.
    if (operation !== undefined) await keep('operation', `/operations/${operation.id}`);
    for (const node of [...nodes.map((each) => each.name), ...(aside?.nodes ?? [])]) await keep(node, `/clusters/${NAME}/nodes/${node}/logs`);
  }

  private async discard(): Promise<void> {
    this.life = undefined;
    const stop = this.stops.pop();
    if (stop === undefined) return;
    try {
      await stop();
    } finally {
      await this.discard();
    }
  }
}
