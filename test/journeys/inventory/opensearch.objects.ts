// One of everything that users can make in OpenSearch.
import type { Login } from './inventory.js';

export const SECURITY = '/_plugins/_security/api';

interface Request {
  readonly method: string;
  readonly path: string;
  readonly body?: object;
}

const put = (path: string, body: object): Request => ({ method: 'PUT', path, body });

export const applicationObjects = (replicas: number): Request[] => [
  put('/_ingest/pipeline/inv_tag', { description: 'Tags orders', processors: [{ set: { field: 'state', value: 'open' } }] }),
  put('/_search/pipeline/inv_search', { description: 'Changes nothing', request_processors: [] }),
  put('/_scripts/inv_double', { script: { lang: 'painless', source: 'params.total * 2' } }),
  put('/_template/inv_legacy', { index_patterns: ['inv_old*'], order: 3, settings: { refresh_interval: '7s' } }),
  put('/_component_template/inv_copies', { template: { settings: { number_of_replicas: replicas } } }),
  put('/_index_template/inv_logs', { index_patterns: ['inv_logs*'], composed_of: ['inv_copies'], priority: 5, data_stream: {} }),
  { method: 'PUT', path: '/_data_stream/inv_logs' },
  put('/inv_orders', {
    settings: {
      number_of_shards: 2,
      number_of_replicas: replicas,
      refresh_interval: '5s',
      default_pipeline: 'inv_tag',
      'unassigned.node_left.delayed_timeout': '20s',
      analysis: { analyzer: { words: { tokenizer: 'standard', filter: ['lowercase'] } } },
    },
    mappings: { dynamic: 'strict', _meta: { owner: 'Zoë' }, properties: { state: { type: 'keyword' }, note: { type: 'text', analyzer: 'words' } } },
    aliases: { inv_open: { filter: { term: { state: 'open' } }, routing: '1', is_write_index: true } },
  }),
  put('/inv_archive', { settings: { auto_expand_replicas: '0-1', hidden: true, 'blocks.write': true } }),
];

export const administration = (reader: Login, application: string): Request[] => [
  put('/_cluster/settings', { persistent: { 'search.max_keep_alive': '12h' } }),
  put(`${SECURITY}/actiongroups/inv_reading`, { allowed_actions: ['indices:data/read/*'] }),
  put(`${SECURITY}/tenants/inv_team`, { description: 'Accounting' }),
  put(`${SECURITY}/roles/inv_staff`, {
    cluster_permissions: ['cluster:admin/repository/get'],
    index_permissions: [{ index_patterns: ['inv_*'], allowed_actions: ['inv_reading'] }],
  }),
  put(`${SECURITY}/rolesmapping/inv_staff`, { backend_roles: ['inv_office'], users: [reader.user] }),
  {
    method: 'PATCH',
    path: `${SECURITY}/internalusers/${application}`,
    body: [
      { op: 'add', path: '/opendistro_security_roles/-', value: 'inv_staff' },
      { op: 'add', path: '/backend_roles', value: ['inv_shop'] },
      { op: 'add', path: '/attributes', value: { team: 'shop' } },
    ],
  },
  put(`${SECURITY}/internalusers/${reader.user}`, {
    password: reader.password,
    backend_roles: ['inv_office'],
    attributes: { team: 'reports' },
    description: 'Reports',
  }),
];
