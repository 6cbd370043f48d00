import { createHash } from 'node:crypto';
import { Process, START_MS } from './scheduler.js';

/** All that happened in a simulation, in order. */
export class Trace {
  readonly lines: string[] = [];

  note(text: string): void {
    this.lines.push(`${Date.now() - START_MS} ${Process.current().name} ${text}`);
  }

  digest(): string {
    return createHash('sha256').update(this.lines.join('\n')).digest('hex').slice(0, 16);
  }
}
