import { join } from 'node:path';
import { Client, type ClientOptions } from '@modelcontextprotocol/client';
import { StdioClientTransport } from '@modelcontextprotocol/client/stdio';
import type { Json } from './api-client.js';
import { REPOSITORY_ROOT } from './repository-root.js';

export const MCP_COMMAND = [join(REPOSITORY_ROOT, 'services', 'cli', 'dist', 'main.js'), 'mcp'];

/** The SDK's client, connected to a real `holdfast mcp`. Needs a build. */
export class McpAgent {
  /** The tools that have succeeded. */
  readonly used = new Set<string>();
  /** The text of every result and error. */
  readonly results: string[] = [];

  private constructor(readonly client: Client) {}

  static async start(env: Record<string, string>, options: ClientOptions = {}): Promise<McpAgent> {
    const client = new Client({ name: 'test', version: '1.0.0' }, options);
    await client.connect(new StdioClientTransport({ command: process.execPath, args: MCP_COMMAND, env, stderr: 'ignore' }));
    return new McpAgent(client);
  }

  /** Throws unless the tool succeeds. */
  async call(name: string, args: Record<string, unknown> = {}): Promise<Json> {
    const { isError, text } = await this.attempt(name, args);
    if (isError) throw new Error(`${name} failed: ${text}`);
    this.used.add(name);
    return JSON.parse(text) as Json;
  }

  /** Returns the text of the tool's error. Throws if it succeeds. */
  async refusal(name: string, args: Record<string, unknown> = {}): Promise<string> {
    const { isError, text } = await this.attempt(name, args);
    if (!isError) throw new Error(`${name} succeeded: ${text}`);
    return text;
  }

  /** A refusal that has a code. */
  async problem(name: string, args: Record<string, unknown> = {}): Promise<Json> {
    return JSON.parse(await this.refusal(name, args)) as Json;
  }

  /** The rows of all pages. */
  async all(name: string, args: Record<string, unknown>): Promise<Json[]> {
    const { items, nextCursor } = (await this.call(name, args)) as unknown as { items: Json[]; nextCursor?: string };
    return nextCursor === undefined ? items : [...items, ...(await this.all(name, { ...args, cursor: nextCursor }))];
  }

  private async attempt(name: string, args: Record<string, unknown>): Promise<{ isError: boolean; text: string }> {
    const { content, isError } = await this.client.callTool({ name, arguments: args });
    const text = content.map((block) => (block.type === 'text' ? block.text : JSON.stringify(block))).join('');
    this.results.push(text);
    return { isError: isError === true, text };
  }
}
