import {
  countedBetween,
  isAmount,
  keptCounters,
  messageOf,
  OTHER,
  storable,
  storableSubject,
  topOf,
  type KeptCounters,
  type LoadEntry,
  type LoadKind,
  type LoadReader,
  type LoadStep,
  type LoadSubject,
} from '@holdfast/domain';
import { subjectId } from '@holdfast/infra/read-models';

/** A step, and what its entries' ids stand for. */
export interface NamedStep extends LoadStep {
  readonly subjects: ReadonlyMap<string, LoadSubject>;
}

type Login = () => Promise<Parameters<LoadReader['sizes']>>;
type Measured = readonly [subject: LoadSubject | undefined, amounts: readonly number[]];

/** Reading texts costs a server more than reading counters, so those of recent top statements are remembered. */
const TEXTS_MAX = 100;
const WAITS_MAX = 200;
const NOTE_CHARACTERS_MAX = 400;

/** Makes the steps of one node, and keeps what the next ones are compared with. No method throws for what the server does. */
export class NodeLoad {
  /** Whether the server answered when it was last asked for its statements. */
  isAnswering = false;
  private counters: KeptCounters | undefined;
  /** By key, the most recently used last. */
  private readonly texts = new Map<string, LoadSubject>();
  private readonly waits = new Map<string, number>();
  private waitSamples = 0;

  constructor(
    private readonly reader: LoadReader,
    private readonly clusterName: string,
    private readonly nodeName: string,
  ) {}

  /** What the statements did since the last call. */
  async statements(login: Login, at: Date): Promise<NamedStep> {
    this.isAnswering = false;
    let now: Awaited<ReturnType<LoadReader['statements']>>;
    try {
      now = await this.reader.statements(...(await login()));
    } catch (error) {
      return this.stepOf('statements', 0, [], `The statements could not be read: ${messageOf(error)}`);
    }
    this.isAnswering = true;
    const before = this.counters;
    if ('howToEnable' in now) {
      this.counters = undefined;
      return this.stepOf('statements', 0, [], now.howToEnable.replace('CLUSTER', this.clusterName).replace('NODE', this.nodeName));
    }
    const reading = { ...now, atMs: at.getTime() };
    this.counters = keptCounters(reading);
    const { seconds = 0, entries = [] } = countedBetween(before, reading) ?? {};
    const top = topOf('statements', entries);
    const problem = await this.readTexts(login, top);
    const measured = top.map(({ id, amounts }): Measured => [this.texts.get(id), amounts]);
    return this.stepOf('statements', seconds, measured, problem ?? now.note);
  }

  countWaits(waits: Readonly<Record<string, number>>): void {
    this.waitSamples += 1;
    for (const [name, sessions] of Object.entries(waits)) {
      if (this.waits.has(name) || this.waits.size < WAITS_MAX) this.waits.set(name, (this.waits.get(name) ?? 0) + sessions);
    }
  }

  /** The average of the waits that were counted since the last call. Returns undefined if none were. */
  takeWaits(seconds: number): NamedStep | undefined {
    if (this.waitSamples === 0) return undefined;
    const measured = [...this.waits].map(([name, sessions]): Measured => [{ name }, [(sessions / this.waitSamples) * seconds]]);
    this.waits.clear();
    this.waitSamples = 0;
    return this.stepOf('waits', seconds, measured);
  }

  async sizes(login: Login): Promise<Record<'databases' | 'tables', NamedStep>> {
    try {
      const { databases, tables, note } = await this.reader.sizes(...(await login()));
      const sum = (items: typeof tables): number => items.reduce((total, { bytes }) => total + bytes, 0);
      const measured = (items: typeof tables): Measured[] => items.map((item) => [item, [item.bytes]]);
      const rest: Measured = [undefined, [Math.max(0, sum(databases) - sum(tables))]];
      return { databases: this.stepOf('databases', 1, measured(databases)), tables: this.stepOf('tables', 1, [...measured(tables), rest], note) };
    } catch (error) {
      const failed = this.stepOf('databases', 0, [], `The sizes could not be read: ${messageOf(error)}`);
      return { databases: failed, tables: failed };
    }
  }

  /** Returns a sentence if the texts cannot be read. Their statements then count as other. */
  private async readTexts(login: Login, top: readonly LoadEntry[]): Promise<string | undefined> {
    const keys = top.map(({ id }) => id).filter((key) => key !== OTHER);
    const missing = keys.filter((key) => !this.texts.has(key));
    try {
      const read = missing.length === 0 ? undefined : await this.reader.texts(...(await login()), missing);
      for (const key of keys) {
        const subject = this.texts.get(key) ?? read?.get(key);
        this.texts.delete(key);
        if (subject !== undefined) this.texts.set(key, subject);
      }
      for (const key of [...this.texts.keys()].slice(0, -TEXTS_MAX)) this.texts.delete(key);
      return undefined;
    } catch (error) {
      return `The texts of new statements could not be read, so they count as other: ${messageOf(error)}`;
    }
  }

  private stepOf(kind: LoadKind, seconds: number, measured: readonly Measured[], note?: string): NamedStep {
    const subjects = new Map<string, LoadSubject>();
    const entries = measured
      .filter(([, amounts]) => amounts.every(isAmount))
      .map(([given, amounts]) => {
        if (given === undefined) return { id: OTHER, amounts };
        const subject = storableSubject(kind, given);
        const id = subjectId(subject);
        subjects.set(id, subject);
        return { id, amounts };
      });
    return { seconds, entries: topOf(kind, entries), subjects, notes: note === undefined ? [] : [storable(`${this.nodeName}: ${note}`, NOTE_CHARACTERS_MAX)] };
  }
}
