import { readFile } from 'node:fs/promises';
import { request as requestPlain, type IncomingMessage } from 'node:http';
import { request as requestTls } from 'node:https';
import { promisify } from 'node:util';
import { gzip } from 'node:zlib';
import { messageOf } from '@holdfast/domain';
import type { OtlpTarget } from '../configuration/index.js';

const ANSWER_BYTES_MAX = 64 * 1024;
/** Sending the same data again would not help. Other statuses, such as 401 and 404, end when a setting is corrected. */
const REJECTIONS = [400, 413];
/** A collector that is restarted raises no alert. */
const OTLP_OUTAGE_MS = 60_000;

/**
 * Posts one request of OTLP/HTTP in its JSON encoding. Returns why the collector has discarded data, if it has. Throws if the request may be
 * repeated. Neither text has anything of the answer's body, or of the URL beyond its origin, since both may hold secrets.
 */
export const postOtlp = async (target: OtlpTarget, body: object, stopping: AbortSignal): Promise<string | undefined> => {
  const collector = `The collector at ${new URL(target.url).origin}`;
  const deadline = AbortSignal.timeout(target.timeoutMs);
  const { status, text } = await post(target, JSON.stringify(body), AbortSignal.any([stopping, deadline])).catch((error: unknown) => {
    throw new Error(deadline.aborted ? `${collector} did not answer within ${target.timeoutMs} ms.` : `${collector} cannot be reached (${messageOf(error)}).`);
  });
  if (REJECTIONS.includes(status)) return `${collector} has rejected a request with status ${status}.`;
  if (status < 200 || status > 299) throw new Error(`${collector} answers with status ${status}.`);
  const rejected = /"rejected(?:LogRecords|DataPoints)":\s*"?([1-9]\d{0,9})/.exec(text)?.[1];
  return rejected && `${collector} has rejected ${rejected} records of a request.`;
};

const post = async ({ url, headers, isCompressed, files }: OtlpTarget, json: string, signal: AbortSignal): Promise<{ status: number; text: string }> => {
  const body = isCompressed ? await promisify(gzip)(json) : json;
  // Read each time, since certificates are renewed.
  const tls = Object.fromEntries(await Promise.all(Object.entries(files).map(async ([name, path]) => [name, await readFile(path)] as const)));
  const allHeaders = { ...headers, 'content-type': 'application/json', ...(isCompressed && { 'content-encoding': 'gzip' }) };
  const response = await new Promise<IncomingMessage>((resolve, reject) => {
    (url.startsWith('https:') ? requestTls : requestPlain)(url, { method: 'POST', headers: allHeaders, signal, ...tls }, resolve)
      .on('error', reject)
      .end(body);
  });
  let text = '';
  for await (const chunk of response) if ((text += String(chunk)).length > ANSWER_BYTES_MAX) break;
  return { status: response.statusCode ?? 0, text };
};

export const otlpAttributes = (values: Readonly<Record<string, string>>): object[] =>
  Object.entries(values).map(([key, value]) => ({ key, value: { stringValue: value } }));

export const otlpTime = (ms: number): string => `${Math.round(ms)}000000`;

export interface OutageParts {
  readonly logger: { warn(message: string): void; info(message: string): void };
  /**
   * Gets each problem of an outage that has lasted, and undefined at the first success after a start or a failure. All workers share one alert,
   * so another may have ended it too early, or have left it behind.
   */
  readonly onOutage?: (problem: string | undefined) => Promise<void>;
  /** Defaults to OTLP_OUTAGE_MS. */
  readonly outageMs?: number | undefined;
}

/** Logs when sending begins to fail and when it works again, instead of each attempt. */
export class ExportOutages {
  private failure: { readonly problem: string; readonly sinceMs: number } | undefined;
  private isSuccessReported = false;

  constructor(
    private readonly signal: 'Logs' | 'Metrics',
    private readonly parts: OutageParts,
  ) {}

  /** Takes the result of an attempt. Never rejects. */
  async note(problem: string | undefined): Promise<void> {
    const { logger, onOutage, outageMs = OTLP_OUTAGE_MS } = this.parts;
    if (problem === undefined && this.failure !== undefined) logger.info(`${this.signal} are sent by OTLP again.`);
    if (problem !== undefined && problem !== this.failure?.problem) logger.warn(`${this.signal} cannot be sent by OTLP. ${problem}`);
    this.failure = problem === undefined ? undefined : { problem, sinceMs: this.failure?.sinceMs ?? performance.now() };
    this.isSuccessReported &&= problem === undefined;
    if (this.failure === undefined ? this.isSuccessReported : performance.now() - this.failure.sinceMs < outageMs) return;
    try {
      await onOutage?.(problem);
      this.isSuccessReported = problem === undefined;
    } catch (error) {
      logger.warn(`The alert on sending by OTLP cannot be updated (${messageOf(error)}).`);
    }
  }
}
