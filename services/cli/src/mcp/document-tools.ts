// Tools for clusters as documents. They change nothing.
import { z } from 'zod';
import type { components } from '@holdfast/client';
import { CONSENTS } from '@holdfast/workflows/operations';
import { CLUSTER, tool, type Tool } from './tool.js';

const getDocument = tool({
  name: 'get_document',
  description: 'Returns a cluster’s settings as a document for compare_documents. Without `cluster`, returns the JSON Schema of a list of documents.',
  input: z.strictObject({ cluster: CLUSTER.optional() }),
  // A part of a schema would be a wrong schema.
  isWhole: ({ cluster }) => cluster === undefined,
  run: ({ api }, { cluster }) =>
    cluster === undefined ? api.GET('/v1/cluster-file-schema') : api.GET('/v1/clusters/{cluster}/document', { params: { path: { cluster } } }),
});

/** An agent cannot send the request. Later changes get no proposal, since they were planned for a state that does not exist yet. */
const viewChange = ({ request: _request, secrets: _secrets, plan: _plan, proposal, ...change }: components['schemas']['Change']): object => ({
  ...change,
  ...(change.isEstimate !== true && { proposal }),
});

const compareDocuments = tool({
  name: 'compare_documents',
  description:
    'Compares wanted documents with their clusters, and returns the changes in order, each with its write pause and cost, or the refusals. Changes nothing. ' +
    'Pass the first change’s `proposal` to propose_operation with a reason, and compare again once it has run. Only a person can make a change without `operation`.',
  input: z.strictObject({
    clusters: z
      .array(z.looseObject({ name: z.string() }))
      .min(1)
      .max(10)
      .describe('As from get_document. A field that is left out is left alone.'),
    allow: z.array(z.enum(CONSENTS)).optional().describe('Show changes with these consequences instead of refusing them.'),
  }),
  run: async ({ api }, body) => {
    const { items } = await api.POST('/v1/comparisons', { body });
    return { items: items.map(({ changes, hash: _hash, ...rest }) => ({ ...rest, changes: changes.map(viewChange) })) };
  },
});

export const DOCUMENT_TOOLS: readonly Tool[] = [getDocument, compareDocuments];
