import { createHash } from 'node:crypto';

/** Seeded random numbers (sfc32). Each purpose has its own sequence, so that a further draw for one does not change the others. */
export class Random {
  private readonly state: Uint32Array;

  constructor(seed: number | string, purpose = '') {
    const digest = createHash('sha256').update(`${seed}/${purpose}`).digest();
    this.state = Uint32Array.from([0, 4, 8, 12], (at) => digest.readUInt32LE(at));
  }

  /** From 0 up to, but not including, 1. */
  fraction(): number {
    const { state } = this;
    const [a, b, c, d] = [state[0]!, state[1]!, state[2]!, state[3]!];
    const next = (a + b + d) >>> 0;
    state[0] = b ^ (b >>> 9);
    state[1] = c + (c << 3);
    state[2] = ((c << 21) | (c >>> 11)) + next;
    state[3] = d + 1;
    return next / 2 ** 32;
  }

  /** Both bounds are included. */
  between(min: number, max: number): number {
    return min + Math.floor(this.fraction() * (max - min + 1));
  }

  chance(probability: number): boolean {
    return this.fraction() < probability;
  }

  pick<T>(items: readonly T[]): T {
    if (items.length === 0) throw new Error('There is nothing to pick from.');
    return items[this.between(0, items.length - 1)] as T;
  }

  bytes(count: number): Buffer {
    return Buffer.from(Array.from({ length: count }, () => this.between(0, 255)));
  }
}
