import type { Filter, ResourceType, Tag, TagSpecification } from '@aws-sdk/client-ec2';
import type { CloudLabels, CloudRef, CloudResource } from '@holdfast/domain';
import { required } from './errors.js';

/** For the create call itself, so that nothing ever exists without our tags. */
export const tagged = (name: string, labels: CloudLabels, ...types: ResourceType[]): { TagSpecifications: TagSpecification[] } => ({
  TagSpecifications: types.map((ResourceType) => ({
    ResourceType,
    // Sorted, since a repeated order must have the same parameters.
    Tags: Object.entries({ Name: name, ...labels })
      .sort()
      .map(([Key, Value]) => ({ Key, Value })),
  })),
});

export const where = (fields: Readonly<Record<string, string | readonly string[]>>, labels: CloudLabels = {}): { Filters: Filter[] } => ({
  Filters: [
    ...Object.entries(fields).map(([Name, values]) => ({ Name, Values: [values].flat() })),
    ...Object.entries(labels).map(([key, value]) => ({ Name: `tag:${key}`, Values: [value] })),
  ],
});

export const resourceOf = (kind: CloudRef['kind'], region: string, id: string | undefined, tags: readonly Tag[] = []): CloudResource => ({
  kind,
  region,
  id: required(id, `id of the ${kind}`),
  name: tags.find(({ Key }) => Key === 'Name')?.Value ?? '',
  labels: Object.fromEntries(tags.flatMap(({ Key = '', Value = '' }) => (Key.startsWith('holdfast-') ? [[Key, Value]] : []))),
});
