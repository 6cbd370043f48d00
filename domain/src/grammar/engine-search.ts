export const ENGINE_CATEGORIES = ['relational', 'key-value', 'analytics', 'time-series', 'wide-column', 'search', 'streaming'] as const;
export type EngineCategory = (typeof ENGINE_CATEGORIES)[number];

interface Searchable {
  readonly id: string;
  readonly title: string;
  readonly description: string;
  readonly category: string;
  readonly aliases?: readonly string[] | undefined;
}

export interface EngineSearch {
  readonly search?: string | undefined;
  readonly category?: string | undefined;
}

/** The engines of the category that have every word of the search, in any case. Those that have them in a name come first. */
export const searchEngines = <Engine extends Searchable>(engines: readonly Engine[], { search = '', category }: EngineSearch): Engine[] => {
  const words = search.toLowerCase().split(/\s+/);
  const hasWords = ({ id, title, aliases = [] }: Engine, ...more: string[]): boolean => {
    const text = [id, title, ...aliases, ...more].join(' ').toLowerCase();
    return words.every((word) => text.includes(word));
  };
  const found = engines.filter((engine) => (category ?? engine.category) === engine.category && hasWords(engine, engine.category, engine.description));
  return found.sort((one, other) => Number(hasWords(other)) - Number(hasWords(one)));
};
