/** Limits how much work runs at once. Work that takes longer than `patienceMs` goes on, but no longer holds up the rest. */
export class Turns {
  private running = 0;
  private readonly waiting: (() => void)[] = [];

  constructor(
    private readonly atOnce: number,
    private readonly patienceMs: number,
  ) {}

  async take<T>(work: () => Promise<T>): Promise<T> {
    if (this.running < this.atOnce) this.running += 1;
    else await new Promise<void>((resolve) => this.waiting.push(resolve));
    let isPassedOn = false;
    const passOn = (): void => {
      if (isPassedOn) return;
      isPassedOn = true;
      const next = this.waiting.shift();
      if (next === undefined) this.running -= 1;
      else next();
    };
    const timer = setTimeout(passOn, this.patienceMs).unref();
    try {
      return await work();
    } finally {
      clearTimeout(timer);
      passOn();
    }
  }
}
