import type { EngineNode } from '@holdfast/domain';

type Value = string | number | boolean | Elements;

/** A list repeats its element. */
export interface Elements {
  readonly [name: string]: Value | readonly Value[];
}

const escaped = (text: string): string => text.replaceAll('&', '&amp;').replaceAll('<', '&lt;').replaceAll('>', '&gt;');

const render = (elements: Elements, indent: string): string =>
  Object.entries(elements)
    .flatMap(([name, values]) =>
      [values].flat().map((value) => {
        const content = typeof value === 'object' ? `\n${render(value, `${indent}  `)}${indent}` : escaped(String(value));
        return `${indent}<${name}>${content}</${name}>\n`;
      }),
    )
    .join('');

export const xmlOf = (elements: Elements): string => render({ clickhouse: elements }, '');

export const writeXml = ({ machine }: EngineNode, path: string, elements: Elements): Promise<void> => machine.writeFile(path, xmlOf(elements), { mode: 0o600 });
