/** Caches apt's package versions for identical machines, such as those from one image. */
export class PackageOffers {
  private known: Promise<string> | undefined;

  /** @param ask runs `apt-cache policy`; called if nothing is cached or another caller's attempt failed */
  async read(ask: () => Promise<string>): Promise<string> {
    const told = this.known === undefined ? undefined : await this.known.catch(() => undefined);
    if (told !== undefined) return told;
    this.known = ask();
    return this.known;
  }
}
