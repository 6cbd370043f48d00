// Reads, writes and checks messages by AWS's own description of a service, which botocore ships.
import { readFileSync } from 'node:fs';
import { gunzipSync } from 'node:zlib';

interface Member {
  readonly shape: string;
  readonly locationName?: string;
  readonly queryName?: string;
}

interface Shape {
  readonly type: string;
  readonly members?: Record<string, Member>;
  readonly member?: Member;
  readonly required?: string[];
  readonly enum?: string[];
  readonly min?: number;
  readonly max?: number;
}

interface Element {
  readonly name: string;
  readonly children: Element[];
  text: string;
}

const ENTITIES: Record<string, string> = { '&amp;': '&', '&lt;': '<', '&gt;': '>', '&quot;': '"', '&apos;': "'" };
const NUMBERS = ['integer', 'long', 'float', 'double'];

export const escaped = (text: string): string => text.replaceAll('&', '&amp;').replaceAll('<', '&lt;').replaceAll('>', '&gt;');

/** Enough XML for EC2's answers, which have only elements and text. */
const parseXml = (xml: string): Element => {
  const open: Element[] = [{ name: '', children: [], text: '' }];
  for (const [, closes, name = '', isEmpty, text = ''] of xml.matchAll(/<(\/?)(\w+)[^>]*?(\/?)>([^<]*)/g)) {
    if (!closes) {
      const element = { name, children: [], text: isEmpty ? '' : text.replace(/&\w+;/g, (entity) => ENTITIES[entity] ?? entity) };
      open.at(-1)!.children.push(element);
      open.push(element);
    }
    if (closes || isEmpty) open.pop();
  }
  return open[0]!.children[0]!;
};

const scalar = (type: string, text: string): unknown => {
  if (type === 'boolean' && /^(?:true|false)$/.test(text)) return text === 'true';
  return NUMBERS.includes(type) ? Number(text) : text;
};

const present = (value: unknown): [string, unknown][] => Object.entries(value as object).filter(([, member]) => member !== undefined);

export class ServiceModel {
  readonly operations: Record<string, { input: Member; output?: Member }>;
  private readonly shapes: Record<string, Shape>;

  constructor(folder: string) {
    ({ operations: this.operations, shapes: this.shapes } = JSON.parse(gunzipSync(readFileSync(`${folder}/service-2.json.gz`)).toString()));
    // EC2 says this of an attached internet gateway, although its model lacks the value.
    this.shapes['AttachmentStatus']?.enum?.push('available');
    // moto's table of instance types has this value, which the driver does not read.
    this.shapes['SupportedAdditionalProcessorFeature']?.enum?.push('metal-compatibility');
    // The list of types is never complete. It is the service that refuses a wrong one.
    this.shapes['InstanceType'] = { type: 'string' };
  }

  /** Parameters that the model does not know are kept under their own names, so that `problems` finds them. */
  readQuery(action: string, parameters: Record<string, string>): object {
    const { Action, Version, ...left } = parameters;
    const read = ({ shape }: Member, path: string): unknown => {
      if (path !== '' && !Object.keys(left).some((key) => `${key}.`.startsWith(path))) return undefined;
      const { type, members, member } = this.shapes[shape]!;
      if (members) {
        const keyOf = (name: string, { queryName, locationName = name }: Member): string => queryName ?? locationName[0]!.toUpperCase() + locationName.slice(1);
        return Object.fromEntries(present(Object.fromEntries(Object.entries(members).map(([name, one]) => [name, read(one, `${path}${keyOf(name, one)}.`)]))));
      }
      if (member) {
        const items: unknown[] = [];
        for (let item; (item = read(member, `${path}${items.length + 1}.`)) !== undefined;) items.push(item);
        return items;
      }
      const text = left[path.slice(0, -1)];
      delete left[path.slice(0, -1)];
      return text === undefined ? undefined : scalar(type, text);
    };
    return { ...(read(this.operations[action]!.input, '') as object), ...left };
  }

  readXml(action: string, xml: string): unknown {
    const read = ({ shape }: Member, { children, text }: Element): unknown => {
      const { type, members, member } = this.shapes[shape]!;
      if (member) return children.map((child) => read(member, child));
      if (!members) return text === '' ? undefined : scalar(type, text);
      const entries = Object.entries(members).flatMap(([name, one]) => {
        const child = children.find((element) => element.name === (one.locationName ?? name));
        return child ? [[name, read(one, child)]] : [];
      });
      return Object.fromEntries(entries);
    };
    const { output } = this.operations[action]!;
    return output ? read(output, parseXml(xml)) : {};
  }

  writeXml(action: string, answer: unknown): string {
    const element = (name: string, one: Member, value: unknown): string => `<${one.locationName ?? name}>${write(one, value)}</${one.locationName ?? name}>`;
    const write = ({ shape }: Member, value: unknown): string => {
      const { members, member } = this.shapes[shape]!;
      if (member) return (value as unknown[]).map((item) => element('item', member, item)).join('');
      if (members) return present(value).reduce((xml, [name, part]) => xml + element(name, members[name]!, part), '');
      return value instanceof Date ? value.toISOString() : escaped(String(value));
    };
    const { output } = this.operations[action]!;
    const content = output ? write(output, answer) : '<return>true</return>';
    return `<${action}Response xmlns="http://ec2.amazonaws.com/doc/2016-11-15/"><requestId>0</requestId>${content}</${action}Response>`;
  }

  problems(action: string, side: 'input' | 'output', message: unknown): string[] {
    const check = ({ shape }: Member, value: unknown, path: string): string[] => {
      const { type, members, member, required = [], enum: allowed, min = -Infinity, max = Infinity } = this.shapes[shape]!;
      if (members) {
        const given = new Map(present(value));
        return [
          ...required.filter((name) => !given.has(name)).map((name) => `${path}.${name} is missing`),
          ...[...given].flatMap(([name, part]) => (members[name] ? check(members[name], part, `${path}.${name}`) : [`${path}.${name} is unknown`])),
        ];
      }
      if (type === 'timestamp') return new Date(value as string).getTime() > 0 ? [] : [`${path} is no time`];
      const fits = member ? Array.isArray(value) : NUMBERS.includes(type) ? Number.isFinite(value) : typeof value === type;
      if (!fits) return [`${path} is no ${type}`];
      const size = typeof value === 'number' ? value : (value as string).length;
      if (size < min || size > max) return [`${path} is not within ${min} and ${max}`];
      if (allowed?.includes(value as string) === false) return [`${path} cannot be ${String(value)}`];
      return member ? (value as unknown[]).flatMap((item) => check(member, item, `${path}[]`)) : [];
    };
    const root = this.operations[action]![side];
    return root ? check(root, message, `${action}.${side}`) : [];
  }
}
