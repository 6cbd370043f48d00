import type { EngineNode } from '@holdfast/domain';
import { hostAndPort } from '../kit/spec/values.js';

export type Section = Readonly<Record<string, string | boolean>>;

export const linesOf = (section: Section): string =>
  Object.entries(section)
    .map(([name, value]) => `${name} = ${/^(?:\d+|true|false)$/.test(String(value)) ? value : JSON.stringify(value)}\n`)
    .join('');

export const bindAddressOf = ({ machine, port }: Pick<EngineNode, 'machine' | 'port'>): string => hostAndPort(machine.addresses.bind, port);
