// The settings that a running cluster has for its brokers and topics.
import type { ServerParameters } from '@holdfast/domain';
import type { Settings } from './configuration.js';
import { ALTER_CONFIGS, CODES, DESCRIBE_CONFIGS } from './wire/requests.js';
import type { Session } from './wire/session.js';

export const TOPIC = 2;
export const BROKER = 4;
/** In place of a broker's id. */
export const ALL_BROKERS = '';
/** Where a value comes from. */
export const SOURCES = { topic: 1, broker: 2, allBrokers: 3, file: 4 } as const;

export const batchesOf = <T>(items: readonly T[], size = 500): T[][] =>
  Array.from({ length: Math.ceil(items.length / size) }, (_, at) => items.slice(at * size, (at + 1) * size));

interface Filter {
  readonly names?: readonly string[];
  /** Without it, the values that are in force. */
  readonly source?: number;
}

/** By resource. A topic that was deleted meanwhile has none. */
export const readSettings = async (session: Session, type: number, resources: readonly string[], { names, source }: Filter): Promise<Map<string, Settings>> => {
  const found = new Map<string, Settings>();
  for (const batch of batchesOf(resources)) {
    const request = { resources: batch.map((name) => ({ type, name, names: names ?? null })), withSynonyms: source !== undefined, withHelp: false };
    for (const result of (await session.ask(DESCRIBE_CONFIGS, request, CODES.unknownTopic)).results) {
      const values = result.settings.flatMap((setting): [string, string][] => {
        const value = [setting, ...setting.synonyms].find((each) => source === undefined || each.source === source)?.value;
        return typeof value === 'string' ? [[setting.name, value]] : [];
      });
      found.set(result.name, Object.fromEntries(values));
    }
  }
  return found;
};

/** A broker describes only itself and ALL_BROKERS. */
export const brokerSettings = async (session: Session, id: number | typeof ALL_BROKERS, filter: Filter = {}): Promise<Settings> =>
  (await readSettings(session, BROKER, [String(id)], filter)).get(String(id)) ?? {};

/** `null` removes a value. */
export const alterSettings = async (
  session: Session,
  type: number,
  changes: readonly (readonly [resource: string, values: ServerParameters])[],
): Promise<void> => {
  const all = changes.map(([resource, values]) => ({
    type,
    name: resource,
    settings: Object.entries(values).map(([name, value]) => ({ name, value, remove: value === null })),
  }));
  for (const resources of batchesOf(all.filter(({ settings }) => settings.length > 0)))
    await session.ask(ALTER_CONFIGS, { resources, validateOnly: false }, CODES.unknownTopic);
};
