// One of everything that a restore promises.
import { expect } from '@jest/globals';
import { newPassword, type PeersScene } from '../peers.scene.js';
import { administratorOf, restOf } from './rest.js';

export const SECURITY = '/_plugins/_security/api';
const READER = { user: 'reader', password: newPassword() };

export const fill = async (scene: PeersScene): Promise<void> => {
  const [app, admin] = [restOf(scene), restOf(scene, administratorOf(scene))];
  await app('PUT', '/_ingest/pipeline/stamp', { processors: [{ set: { field: 'stamped', value: true } }] });
  await app('PUT', '/_scripts/double', { script: { lang: 'painless', source: 'ctx._source.pages *= 2' } });
  await app('PUT', '/_index_template/events', { index_patterns: ['events'], data_stream: {} });
  await app('POST', '/events/_doc?refresh=true', { '@timestamp': new Date().toISOString() });
  await app('PUT', '/drafts/_doc/1?refresh=true&pipeline=stamp', { title: 'Running foxes', pages: 21 });
  await app('PUT', '/books', { aliases: { library: {} }, mappings: { properties: { title: { type: 'text', analyzer: 'english' } } } });
  await app('POST', '/_reindex?refresh=true', { source: { index: 'drafts' }, dest: { index: 'books' }, script: { id: 'double' } });
  await admin('PUT', `${SECURITY}/roles/reads`, { index_permissions: [{ index_patterns: ['books', 'library'], allowed_actions: ['read'] }] });
  await admin('PUT', `${SECURITY}/internalusers/reader`, { password: READER.password, opendistro_security_roles: ['reads'] });
};

export const expectFilled = async (scene: PeersScene): Promise<void> => {
  const app = restOf(scene);
  expect(await restOf(scene, READER)('GET', '/library/_search?q=title:fox')).toMatchObject({ hits: { hits: [{ _source: { pages: 42, stamped: true } }] } });
  expect(await app('GET', '/events/_count')).toMatchObject({ count: 1 });
  expect(await app('GET', '/drafts/_count')).toMatchObject({ count: 1 });
  expect(await app('GET', '/_data_stream/events')).toMatchObject({ data_streams: [{ template: 'events' }] });
  expect(await app('GET', '/_ingest/pipeline/stamp')).toHaveProperty('stamp');
  expect(await app('GET', '/_scripts/double')).toMatchObject({ found: true });
};
