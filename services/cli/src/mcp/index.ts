import type { Leaf } from '../leaf.js';

export const mcpCommand: Leaf<object> = {
  usage: 'mcp',
  summary: 'Serve the Model Context Protocol, so that an agent can read, plan and propose',
  examples: ['./holdfast tokens create assistant --agent > agent-token', 'HOLDFAST_TOKEN_FILE=agent-token ./holdfast mcp'],
  // The help and completion load this file too, and need no SDK.
  run: async (context) => (await import('./server.js')).serve(context),
};
