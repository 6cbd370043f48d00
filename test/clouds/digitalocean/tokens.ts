// The scopes and rate limits of tokens.
import { readFileSync } from 'node:fs';

const MANUAL = readFileSync(new URL('../../../docs/reference/clouds/digitalocean.md', import.meta.url), 'utf8');

/** From the manual's table, so that every test shows that they are enough. */
export const DOCUMENTED_SCOPES = [...MANUAL.matchAll(/^\| (`.+`) \| ([a-z, ]+) \|$/gm)].flatMap(([, resources = '', verbs = '']) =>
  resources.match(/\w+/g)!.flatMap((resource) => verbs.split(', ').map((verb) => `${resource}:${verb}`)),
);

export const tokenOf = (name: string): { token: string } => ({ token: `dummy-digitalocean-token-${name}` });

const MINUTE_MS = 60_000;
const HOUR_MS = 60 * MINUTE_MS;

/** Each request counts until its own period is over. */
class Window {
  readonly ends: number[] = [];

  constructor(
    readonly limit: number,
    readonly periodMs: number,
  ) {}

  left(now: number): number {
    while ((this.ends[0] ?? Infinity) <= now) this.ends.shift();
    return this.limit - this.ends.length;
  }
}

export class RateLimits {
  private readonly hour = new Window(5_000, HOUR_MS);
  private readonly minute = new Window(250, MINUTE_MS);
  private readonly keyLists = new Window(10, MINUTE_MS);

  count(now: number, listsKeys: boolean): { isOverLimit: boolean; headers: Record<string, string> } {
    const windows = [this.hour, this.minute, ...(listsKeys ? [this.keyLists] : [])];
    const full = windows.find((window) => window.left(now) === 0);
    if (full === undefined) for (const { ends, periodMs } of windows) ends.push(now + periodMs);
    const headers = {
      'ratelimit-limit': String(this.hour.limit),
      'ratelimit-remaining': String(full === undefined ? this.hour.left(now) : 0),
      'ratelimit-reset': String(Math.ceil(this.hour.ends[0]! / 1000)),
      ...(full !== undefined && full !== this.hour && { 'retry-after': String(Math.ceil((full.ends[0]! - now) / 1000)) }),
    };
    return { isOverLimit: full !== undefined, headers };
  }
}
